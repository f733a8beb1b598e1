//go:build lab

package lab

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestQuickstartWorksAsWritten follows quickstart.md word for word, starting from bare machines.
func TestQuickstartWorksAsWritten(t *testing.T) {
	t.Parallel()
	followQuickstart(t, "bookworm")
}

// The README has the commands of the quickstart, which TestQuickstartWorksAsWritten runs.
func TestReadmeCommandsMatchQuickstart(t *testing.T) {
	parallel(t)
	var typed []string
	for _, s := range readGuide(t, "quickstart.md").sections[2:] { // after the installation
		for _, c := range s.commands {
			typed = append(typed, regexp.MustCompile(`pim1\.\S+`).ReplaceAllString(c.line, "CODE")+" ")
		}
	}
	blocks := fencedBlock.FindAllStringSubmatch(string(read(t, filepath.Join(top, "README.md"))), 2)
	for i, line := range strings.Split(strings.TrimSpace(blocks[0][2]+blocks[1][2]), "\n") {
		if command, _, _ := strings.Cut(line, "#"); !strings.HasPrefix(typed[i], strings.TrimSpace(command)+" ") {
			t.Errorf("the README has %q where the quickstart has %q", line, typed[i])
		}
	}
}
