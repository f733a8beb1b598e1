package scripts

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// ssh starts pim-ssh before each connection, so every login pays for what any package does in its initialisation.
func TestPackageInitStaysWithinAllocationBudget(t *testing.T) {
	const limit = 2500
	cmd := exec.Command("pim-ssh", "version") // this test binary; see TestMain
	cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1", "XDG_STATE_HOME="+t.TempDir())
	trace, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, trace)
	}
	linked, err := exec.Command("go", "list", "-f", `{{join .Deps " "}}`, "pim-ssh/cmd/pim-ssh").Output() // without what only tests import
	if err != nil {
		t.Fatal(err)
	}
	total := 0
	lines := []string{}
	for _, line := range regexp.MustCompile(`(?m)^init (pim-ssh/\S+) .* (\d+) allocs$`).FindAllStringSubmatch(string(trace), -1) {
		if slices.Contains(strings.Fields(string(linked)), line[1]) {
			allocations, _ := strconv.Atoi(line[2])
			total = total + allocations
			lines = append(lines, line[0])
		}
	}
	if total == 0 || total > limit {
		t.Errorf("%d allocations, want 1 to %d; use sync.OnceValue or text.LazyRegexp:\n%s", total, limit, strings.Join(lines, "\n"))
	}
}
