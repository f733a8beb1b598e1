//go:build lab

package lab

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

// TestQuickstart follows quickstart.md word for word, starting from bare machines.
func TestQuickstart(t *testing.T) {
	parallel(t)
	debs := packages(t)
	r := newGuideReader(t, labtest.Up(t, "--bare", "--brokers", "1", "--hosts", "1"))
	r.givePackages(t, debs, "b1", "db1", "desk")
	r.followGuide(t, "quickstart.md", guideChecks{
		"3. Add the host": func(t *testing.T, follow func()) {
			follow()
			r.AwaitSSHD(t, "db1")
			r.wantNoAccess(t, "dave", "db1", "root")
		},
	})
}

// The README has the commands of the quickstart, which TestQuickstart runs.
func TestTheReadmeBeginsWithTheQuickstart(t *testing.T) {
	parallel(t)
	var typed []string
	for _, s := range readGuide(t, "quickstart.md").sections[2:] { // after the installation
		for _, c := range s.commands {
			typed = append(typed, regexp.MustCompile(`pim1\.\S+`).ReplaceAllString(c.line, "LINE")+" ")
		}
	}
	blocks := fencedBlock.FindAllStringSubmatch(string(read(t, filepath.Join(top, "README.md"))), 2)
	for i, line := range strings.Split(strings.TrimSpace(blocks[0][2]+blocks[1][2]), "\n") {
		if command, _, _ := strings.Cut(line, "#"); !strings.HasPrefix(typed[i], strings.TrimSpace(command)+" ") {
			t.Errorf("the README has %q where the quickstart has %q", line, typed[i])
		}
	}
}
