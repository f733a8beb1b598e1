package recorder

import (
	"strings"
	"testing"
)

func TestSudoRecordingNoticeIsSkippedForNonInteractiveSudo(t *testing.T) {
	for line, want := range map[string]bool{
		"sudo -H -S -n -u root /bin/sh -c true": true,
		"sudo -u postgres -Hn id":               true,
		"sudo --non-interactive id":             true,
		"sudo -i":                               false,
		"sudo -unobody ls -ln":                  false,
		"sudo -p -n id":                         false,
		"sudo -- -n":                            false,
		"sudo -u":                               false,
	} {
		if got := isByProgram(strings.Fields(line)); got != want {
			t.Errorf("%s: by a program: %v, want %v", line, got, want)
		}
	}
}
