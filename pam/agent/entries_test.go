package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/report"
)

// Somebody who entered without a grant is root, and may change the file that records the entry: the host reports what
// is left as a gap.
func TestThreatChangedEntryIsReportedAsAGap(t *testing.T) {
	t.Parallel()
	m, _ := newMachineWithCustodians(t)
	a := m.startAgent()
	for sentence, text := range map[string]string{
		"nothing":                     "",
		"no custodian":                "at: 1000\nservice: sshd\naccount: breakglass\n",
		"another account":             "at: 1000\nservice: login\naccount: backup\ntty: tty1\n",
		"a time before there was any": "at: -1\nservice: login\naccount: root\ntty: tty1\n",
		"a drill of a custodian's":    "at: 1000\nservice: pim-hostd\naccount: breakglass\n",
	} {
		a.entries.Files = entryFiles(t, map[string]string{"spool/1": text})
		if a.entries.ReportEntry(1) {
			t.Errorf("%s: its end is waited for", sentence)
		}
		reported := <-a.Reports.Queue
		if reported.What != statement.HostEntered || reported.Session != "e-1" || len(reported.Items) != 1 ||
			!strings.HasPrefix(reported.Items[0], statement.ItemMissing) {
			t.Errorf("%s: told as %+v", sentence, reported)
		}
	}
}

func TestThreatEndOfEntryIsReportedWhateverItsFilesContain(t *testing.T) {
	t.Parallel()
	m, _ := newMachineWithCustodians(t)
	a := m.startAgent()
	const entry = "at: 1000\nboot: earlier\nservice: sshd\naccount: breakglass\nrecorded: 0\n"
	for sentence, files := range map[string]map[string]string{
		"another service": {"spool/1": "boot: earlier\nservice: none\n"},
		"a recording of no path's name": {"spool/1": entry, "recordings/seq": "000001",
			"recordings/00\n/00/01/log": ""},
		"an end before there was time": {"spool/1": entry, "spool/1.left": "at: -5\n"},
	} {
		a.entries.Files = entryFiles(t, files)
		if !a.entries.ReportEntryEnd(1) {
			t.Errorf("%s: it is not over", sentence)
		}
		reported := <-a.Reports.Queue
		if err := a.entries.CheckReport(reported); err != nil || reported.What != statement.HostLeft {
			t.Errorf("%s: told as %+v: %v", sentence, reported, err)
		}
	}
}

// When somebody removes the whole directory, the host reports that once, with a number of its own, and the next entry
// has the next number.
func TestThreatRemovedEntriesAreReportedAsOneGap(t *testing.T) {
	t.Parallel()
	m, _ := newMachineWithCustodians(t)
	a := m.startAgent()
	dir := t.TempDir()
	a.entries.Files = report.EntryFiles{Spool: filepath.Join(dir, "entries"), Spare: filepath.Join(dir, "spare")}
	reported := a.entries.ReportNewEntries(report.Progress{}, false)
	if err := os.RemoveAll(a.entries.Files.Spool); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		reported = a.entries.ReportNewEntries(reported, true)
	}
	if last, counted := a.entries.Files.Last(); reported.Last != 1 || last != 1 || !counted {
		t.Errorf("told up to %d, the last is %d, counted %v", reported.Last, last, counted)
	}
	if n := strings.Count(m.log.String(), "files of entries were taken away"); n != 1 {
		t.Errorf("told %d times\n%s", n, m.log)
	}
}

// entryFiles are files of the spool, by name.
func entryFiles(t *testing.T, files map[string]string) report.EntryFiles {
	t.Helper()
	dir := t.TempDir()
	f := report.EntryFiles{Spool: dir + "/spool", Spare: dir + "/spare", Recordings: dir + "/recordings",
		Cgroups: dir + "/cgroup"}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return f
}
