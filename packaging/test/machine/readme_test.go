package machine

import (
	"os"
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestMachineTestScriptRunsSameCommandsAsREADME(t *testing.T) {
	blocks := matches(read(t, "../../../README.md"), "(?s)five commands.*?```sh\n(.*?)```")
	if len(blocks) == 0 {
		t.Fatal(`README.md has no sh block after the words "five commands"`)
	}
	documented := matches(blocks[0], `(?m)^(\S.*?)(?: +#.*)?$`)
	if len(documented) != 5 {
		t.Errorf("README.md has %d commands, want five: %q", len(documented), documented)
	}

	scripted := matches(read(t, "run.sh"), `(?m)^ +readme '(.*)'$`)
	if diff := cmp.Diff(documented, scripted); diff != "" {
		t.Errorf("the commands differ (-README.md +run.sh):\n%s", diff)
	}
}

// matches returns the first capture group of each match of pattern in text.
func matches(text, pattern string) []string {
	var groups []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		groups = append(groups, match[1])
	}
	return groups
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
