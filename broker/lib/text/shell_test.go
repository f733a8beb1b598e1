package text

import (
	"os/exec"
	"strings"
	"testing"
)

func TestQuotedWordsKeepTheirFormat(t *testing.T) {
	if got := ShellLine("/bin/a", "", "b c", "d'e", "f\ng", "é"); got != "/bin/a '' 'b c' 'd'\\''e' 'f\ng' 'é'" {
		t.Errorf("the line is %s", got)
	}
	for login, want := range map[string]string{"zoë@db1": "zoë@db1", `CORP\al@db1`: `"CORP\al@db1"`, "o'neil@db1": `"o'neil@db1"`} {
		if got := ShellWord(login); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// A restore prints commands that contain other users' reasons.
func FuzzShellReadsQuotedWordUnchanged(f *testing.F) {
	for _, word := range []string{"alice@db1", `CORP\alice@db1`, "o'neil@db1", "left\ntrue", `he's "gone"; $HOME`, "`true`",
		`a\`, `\\a`, "a\\\nb", "My Files/*"} {
		f.Add(word)
	}
	f.Fuzz(func(t *testing.T, word string) {
		if strings.ContainsRune(word, 0) {
			return // not a possible argument
		}
		for _, quoted := range []string{ShellWord(word), ShellLine(word)} {
			if out, err := exec.Command("sh", "-c", "printf %s "+quoted).Output(); err != nil || string(out) != word {
				t.Errorf("%q became %q: %v", word, out, err)
			}
		}
	})
}
