//go:build root

package report

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

// Somebody who entered without a grant is root, and may change the file that records the entry: the host reports what
// is left as a gap.
func TestThreat_TamperedBreakglassFileIsReportedAsGap(t *testing.T) {
	t.Parallel()
	a := newReportingHost(t)
	for sentence, text := range map[string]string{
		"nothing":                     "",
		"no custodian":                "at: 1000\nservice: sshd\naccount: breakglass\n",
		"another account":             "at: 1000\nservice: login\naccount: backup\ntty: tty1\n",
		"a time before there was any": "at: -1\nservice: login\naccount: root\ntty: tty1\n",
		"a drill of a custodian's":    "at: 1000\nservice: pim-hostd\naccount: breakglass\n",
	} {
		a.breakglass.BreakglassFiles = breakglassFiles(t, map[string]string{"spool/1": text})
		reported, _ := a.breakglass.startReport(1)
		if a.breakglass.tracked.awaitsEnd(reported) {
			t.Errorf("%s: its end is waited for", sentence)
		}
		if reported.What != statement.HostEntered || reported.Session != "e-1" || len(reported.Items) != 1 ||
			!strings.HasPrefix(reported.Items[0], statement.ItemMissing) {
			t.Errorf("%s: told as %+v", sentence, reported)
		}
	}
}

func TestThreat_BreakglassEndIsReportedWhateverItsFilesContain(t *testing.T) {
	t.Parallel()
	a := newReportingHost(t)
	const entry = "at: 1000\nboot: earlier\nservice: sshd\naccount: breakglass\nrecorded: 0\n"
	for sentence, files := range map[string]map[string]string{
		"another service": {"spool/1": "boot: earlier\nservice: none\n"},
		"a recording of no path's name": {"spool/1": entry, "recordings/seq": "000001",
			"recordings/00\n/00/01/log": ""},
		"an end before there was time": {"spool/1": entry, "spool/1.left": "at: -5\n"},
	} {
		a.breakglass.BreakglassFiles = breakglassFiles(t, files)
		reported, isOver := a.breakglass.endReport(1)
		if !isOver {
			t.Errorf("%s: it is not over", sentence)
		}
		if err := a.breakglass.checkReport(reported); err != nil || reported.What != statement.HostLeft {
			t.Errorf("%s: told as %+v: %v", sentence, reported, err)
		}
	}
}

// When somebody removes the whole directory, the host reports that once, with a number of its own, and the next entry
// has the next number.
func TestThreat_RemovedBreakglassFilesAreReportedAsOneGap(t *testing.T) {
	t.Parallel()
	a := newReportingHost(t)
	dir := t.TempDir()
	a.breakglass.BreakglassFiles = BreakglassFiles{Dir: filepath.Join(dir, "entries"), Spare: filepath.Join(dir, "spare")}
	reported := a.breakglass.reportNew(breakglassProgress{}, false)
	if err := os.RemoveAll(a.breakglass.BreakglassFiles.Dir); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		reported = a.breakglass.reportNew(reported, true)
	}
	if last, counted := a.breakglass.BreakglassFiles.last(); reported.Last != 1 || last != 1 || !counted {
		t.Errorf("told up to %d, the last is %d, counted %v", reported.Last, last, counted)
	}
	if n := strings.Count(a.Log.String(), "files of break-glass or console sessions were removed"); n != 1 {
		t.Errorf("told %d times\n%s", n, a.Log)
	}
}
