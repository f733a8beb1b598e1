//go:build root

package policy

import (
	"bytes"
	"encoding/json"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// TestThreat_CommandCannotInjectSudoersRules checks with sudo's own parser that each random command is one rule with
// exactly this command.
func TestThreat_CommandCannotInjectSudoersRules(t *testing.T) {
	word := rapid.StringOfN(rapid.RuneFrom([]rune(argsAlpha)), 1, 12, -1)
	step := rapid.StringOfN(rapid.RuneFrom([]rune(pathAlpha)), 1, 8, -1)
	rapid.Check(t, func(t *rapid.T) {
		var commands []Command
		for range 40 {
			text := "/" + strings.Join(rapid.SliceOfN(step, 1, 3).Draw(t, "path"), "/")
			text = strings.Join(append([]string{text}, rapid.SliceOfN(word, 0, 4).Draw(t, "arguments")...), " ")
			if c, err := ParseCommand(text); err == nil {
				commands = append(commands, c)
			}
		}
		var want, lines []string
		for _, c := range commands {
			lines = append(lines, "alice ALL=(root) NOTAFTER=20301231235959Z NOPASSWD: "+c.Sudoers())
			if !strings.Contains(string(c), " ") {
				c += ` ""`
			}
			want = append(want, string(c))
		}
		if diff := cmp.Diff(want, sudoParses(t, lines)); diff != "" {
			t.Fatalf("-meant +understood\n%s", diff)
		}
	})
}

// sudoParses returns the commands that cvtsudoers reads from the lines, one rule each.
func sudoParses(t *rapid.T, lines []string) []string {
	tool := exec.Command("cvtsudoers", "-c", "/dev/null", "-f", "json", "-")
	tool.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\n")
	var complaints bytes.Buffer
	tool.Stderr = &complaints
	out, err := tool.Output()
	if err != nil || complaints.Len() > 0 {
		t.Fatalf("cvtsudoers: %v: %s\n%s", err, complaints.String(), strings.Join(lines, "\n"))
	}
	var file struct {
		Specs []struct {
			Commands []struct {
				Commands []struct {
					Command string `json:"command"`
				} `json:"Commands"`
			} `json:"Cmnd_Specs"`
		} `json:"User_Specs"`
	}
	if err := json.Unmarshal(out, &file); err != nil {
		t.Fatal(err)
	}
	var commands []string
	for _, spec := range file.Specs {
		for _, list := range spec.Commands {
			for _, c := range list.Commands {
				commands = append(commands, c.Command)
			}
		}
	}
	return commands
}
