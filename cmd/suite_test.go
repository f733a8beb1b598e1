//go:build root && slow

package cmd

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func TestCISuiteScriptFailsUnlessAllTestsPass(t *testing.T) {
	if _, err := os.ReadFile("../.ci/suite"); err != nil { // go test runs this test again when the script changes
		t.Fatal(err)
	}
	for tests, want := range map[string]struct {
		exit int
		last string
	}{
		"Passes":       {0, "1 passed, 0 failed, 0 skipped"},
		"Passes|Fails": {1, "as it should\n\nfailed: pim-ssh/cmd/testdata/outcomes TestFails\n1 passed, 1 failed, 0 skipped"},
		"Passes|Skips": {1, "1 passed, 0 failed, 1 skipped"},
		"Nothing":      {1, "0 passed, 0 failed, 0 skipped"},
	} {
		suite := exec.Command("../.ci/suite", "-run "+tests+" ./testdata/outcomes")
		out, _ := suite.CombinedOutput()
		if suite.ProcessState.ExitCode() != want.exit || !strings.HasSuffix(string(out), want.last+"\n") {
			t.Errorf("%s: exit %d, want %d and %q:\n%s", tests, suite.ProcessState.ExitCode(), want.exit, want.last, out)
		}
	}
}

func TestCISuiteScriptFailsIfAnyRunSelectsNoTest(t *testing.T) {
	suite := exec.Command(".ci/suite", "-run Passes ./cmd/testdata/outcomes", "-only slow -tags slow ./cmd/testdata/outcomes")
	suite.Dir = ".."
	if out, err := suite.CombinedOutput(); err == nil || !strings.Contains(string(out), "no test passed in: -only slow") {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestCISuiteScriptReportsWhichTestHangs(t *testing.T) {
	suite := exec.Command("../.ci/suite", "-run Passes|Hangs ./testdata/outcomes")
	suite.Env = append(os.Environ(), "STUCK_AFTER=10s")
	out, err := suite.CombinedOutput()
	isNamed := regexp.MustCompile(`(?s)no progress for 10s.*did not finish: \S+ TestHangs\n1 passed`).Match(out)
	if err == nil || !isNamed {
		t.Errorf("%v:\n%s", err, out)
	}
}
