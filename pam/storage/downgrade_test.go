package storage

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
)

func wantReadableBy(t *testing.T, s *AgentDir, release string, want bool) {
	t.Helper()
	script, err := os.ReadFile("../../packaging/check-downgrade.sh")
	must(t, err)
	check := exec.Command("sh", "-c", string(script), "check-downgrade", release)
	check.Env = append(os.Environ(), "PIM_HOSTD_STATE="+s.Path())
	if out, err := check.CombinedOutput(); (err == nil) != want {
		t.Errorf("release %s: %v: %s", release, err, out)
	}
}

func TestThePackageKnowsWhichReleasesCanReadThePolicy(t *testing.T) {
	wantReadableBy(t, openAgentDir(t, t.TempDir()), "0.1.0", true)
	for version := 4; version <= policy.Version; version++ {
		d := brokertest.New(t, func(doc *policy.Document) { doc.V = version })
		s := newEnrolled(t, d, io.Discard)
		release := policy.RulesFor(version) - 3 // each release has brought one version of the rules
		wantReadableBy(t, s, fmt.Sprintf("0.%d.9", release-1), false)
		wantReadableBy(t, s, fmt.Sprintf("0.%d.0~rc1", release), true)
		wantReadableBy(t, s, "0.10.0", true)
	}
	d := brokertest.New(t, func(doc *policy.Document) { doc.V = 6 })
	d.GrowHistory()
	wantReadableBy(t, newEnrolled(t, d, io.Discard), "0.4.0", false)
}
