package scripts

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pim-ssh/cmd/pim-ssh/commands"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// Long scripts belong in make test-slow, but make test must still run every command that the help lists.
func TestEveryVisibleCommandIsCoveredByFastTestScript(t *testing.T) {
	var scripts strings.Builder
	for _, path := range slices.Concat(scriptsThatNeed(t, ""), scriptsThatNeed(t, "root")) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		scripts.Write(text)
	}

	for _, cmd := range commands.Tree(clitest.LoopbackEnv()).Commands() {
		// A line that checks output may mention a command without running it. The script command "web" runs pim-ssh web.
		runs := regexp.MustCompile(`(?m)^((exec|exits 125|eventually|dialog|screen) .*pim-ssh )?` + cmd.Name() + `( |$)`)
		if cmd.IsAvailableCommand() && !runs.MatchString(scripts.String()) {
			t.Errorf("no script of make test runs %s", cmd.CommandPath())
		}
	}
}
