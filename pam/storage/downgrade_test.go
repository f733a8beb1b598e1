package storage

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
)

// checkDowngrade runs the package's script, and returns what it printed and whether it allows the release.
func checkDowngrade(t *testing.T, s *AgentDir, release string) (said string, isAllowed bool) {
	t.Helper()
	script, err := os.ReadFile("../../packaging/check-downgrade.sh")
	must(t, err)
	check := exec.Command("sh", "-c", string(script), "check-downgrade", release)
	check.Env = append(os.Environ(), "PIM_HOSTD_STATE="+s.Path())
	out, err := check.CombinedOutput()
	return string(out), err == nil
}

// wantOldestRelease checks that the script allows 0.MINOR.0 and later, and says why it refuses the release before.
func wantOldestRelease(t *testing.T, s *AgentDir, minor int, why string) {
	t.Helper()
	for _, release := range []string{fmt.Sprintf("0.%d.0~rc1", minor), fmt.Sprintf("0.%d.0-1", minor), "0.10.0"} {
		if said, isAllowed := checkDowngrade(t, s, release); !isAllowed {
			t.Errorf("release %s is refused: %s", release, said)
		}
	}
	said, isAllowed := checkDowngrade(t, s, fmt.Sprintf("0.%d.9", minor-1))
	if isAllowed || !strings.Contains(said, why) || !strings.Contains(said, fmt.Sprintf("use 0.%d.0 or later", minor)) {
		t.Errorf("the release before 0.%d.0: allowed %t: %s", minor, isAllowed, said)
	}
}

func TestDowngradeCheckKnowsWhichReleasesCanReadStoredPolicy(t *testing.T) {
	for version := 9; version <= policy.Version; version++ {
		d := brokertest.New(t, func(doc *policy.Document) { doc.V = version })
		release := policy.RulesFor(version) - 3 // each release has brought one version of the rules
		wantOldestRelease(t, newEnrolled(t, d, io.Discard), release, "cannot read this host's policy")
	}
}

func TestThePackageRefusesDowngradesBelow070(t *testing.T) {
	wantOldestRelease(t, openAgentDir(t, t.TempDir()), 7, "not supported")
	for version := 4; version <= 8; version++ {
		d := brokertest.New(t, func(doc *policy.Document) { doc.V = version })
		wantOldestRelease(t, newEnrolled(t, d, io.Discard), 7, "not supported")
	}
	d := brokertest.New(t, func(doc *policy.Document) { doc.V = 6 })
	d.GrowHistory()
	wantOldestRelease(t, newEnrolled(t, d, io.Discard), 7, "not supported")
}

func TestAnInstalledAptHookNeverStopsApt(t *testing.T) {
	if said, isAllowed := checkDowngrade(t, openAgentDir(t, t.TempDir()), "--apt"); !isAllowed || said != "" {
		t.Errorf("allowed %t: %s", isAllowed, said)
	}
}
