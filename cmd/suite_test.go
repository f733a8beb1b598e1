package cmd

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestSuiteFailsUnlessAllTestsPass(t *testing.T) {
	if _, err := os.ReadFile("../.ci/suite"); err != nil { // go test runs this test again when the script changes
		t.Fatal(err)
	}
	for tests, want := range map[string]struct {
		exit int
		last string
	}{
		"Passes":       {0, "1 passed, 0 failed, 0 skipped"},
		"Passes|Fails": {1, "1 passed, 1 failed, 0 skipped"},
		"Passes|Skips": {1, "1 passed, 0 failed, 1 skipped"},
		"Nothing":      {1, "0 passed, 0 failed, 0 skipped"},
	} {
		suite := exec.Command("../.ci/suite", "-vet=off -run "+tests+" ./testdata/outcomes")
		out, _ := suite.CombinedOutput()
		if suite.ProcessState.ExitCode() != want.exit || !strings.HasSuffix(string(out), want.last+"\n") {
			t.Errorf("%s: exit %d, want %d and %q:\n%s", tests, suite.ProcessState.ExitCode(), want.exit, want.last, out)
		}
	}
}
