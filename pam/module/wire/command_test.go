package wire

import (
	"os/exec"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestCommandLineIsQuotedAsOneUnambiguousLine(t *testing.T) {
	for want, words := range map[string][]string{
		"/usr/bin/systemctl restart postgresql":   {"/usr/bin/systemctl", "restart", "postgresql"},
		"/usr/bin/systemctl 'restart postgresql'": {"/usr/bin/systemctl", "restart postgresql"},
		"/usr/bin/printf '' 'a'\\''b' '$HOME'":    {"/usr/bin/printf", "", "a'b", "$HOME"},
		`/usr/bin/printf $'a\nb\t\u001b[2K\'\\'`:  {"/usr/bin/printf", "a\nb\t\x1b[2K'\\"},
	} {
		if got := CommandLine(words); got != want {
			t.Errorf("%q: %s, want %s", words, got, want)
		}
	}
}

// FuzzCommandLine checks that a shell reads the same words from the line.
func FuzzCommandLine(f *testing.F) {
	f.Add("restart postgresql", "a'b\n\x1b[2K\\")
	f.Add("", "$(id) `id` ; \u202e")
	f.Fuzz(func(t *testing.T, first, second string) {
		if strings.ContainsRune(first+second, 0) || !utf8.ValidString(first) || !utf8.ValidString(second) {
			return // not a possible argument, or not text
		}
		cmd := exec.Command("bash", "-c", "printf '%s\\0' "+CommandLine([]string{first, second}))
		cmd.Env = []string{"LC_ALL=C.UTF-8"}
		out, err := cmd.Output()
		if want := first + "\x00" + second + "\x00"; err != nil || string(out) != want {
			t.Errorf("%q, want %q: %v", out, want, err)
		}
	})
}
