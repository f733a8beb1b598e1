package cli

import (
	"os/exec"
	"testing"
)

// A restore prints commands that contain other users' reasons.
func TestAShellReadsAQuotedWordUnchanged(t *testing.T) {
	for _, word := range []string{"left", "left\ntrue", `he's "gone"; $HOME`, "`true`", `a\b`} {
		got, err := exec.Command("sh", "-c", "printf %s "+ShellWord(word)).Output()
		if err != nil || string(got) != word {
			t.Errorf("%q became %q: %v", word, got, err)
		}
	}
}
