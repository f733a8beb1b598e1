//go:build lab && slow

package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// A thief has the key of the steward dave, and makes mallory eligible for a role that needs no approval. The steward
// carol stops that revision, and mallory never gets in. The same change works when nobody stops it, also on a host that
// was offline while it waited.
func TestPolicyRevisionStoppedDuringDelayNeverGrantsAccess(t *testing.T) {
	parallel(t)
	const delay = 45 * time.Second
	text := strings.Replace(string(read(t, "policy.yaml")), "people: [dave]}", fmt.Sprintf("people: [carol, dave], delay: %s}", delay), 1)
	file := filepath.Join(t.TempDir(), "policy.yaml")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	s := fullLab{labtest.Up(t, "--policy", file)}
	s.As(t, "dave", "sed", "-i", "s/engineers: .alice, erin./engineers: [alice, erin, mallory]/", "policy.yaml").Want(t, 0)
	wantKeptOut := func() {
		t.Helper()
		if got := s.pim(t, "mallory", "request", "web-deploy@web1", "--why", t.Name()); got.Code == 0 {
			t.Fatalf("mallory has a grant:\n%s", got.Err)
		}
		s.ssh(t, "mallory", "deploy@web1", "true").Want(t, 255)
	}

	s.pim(t, "dave", "policy", "sign", "policy.yaml", "--out", "/tmp/stolen").Want(t, 0)
	s.pim(t, "dave", "policy", "propose", "/tmp/stolen").Want(t, 0)
	due := time.Now().Add(delay)
	if said := s.pim(t, "carol", "status").Want(t, 0).Err; !strings.Contains(said, "to stop it: pim-ssh policy stop") {
		t.Errorf("carol's pim-ssh status says\n%s", said)
	}
	wantKeptOut()
	s.pim(t, "carol", "policy", "stop", "--yes").Want(t, 0)
	s.awaitPolicy(t, "web1", "revision=2")
	wait.Within(t, "the end of the delay", 2*delay, func() bool { return time.Since(due) > 5*time.Second })
	s.pim(t, "dave", "policy", "propose", "/tmp/stolen").Want(t, 3)
	wantKeptOut()

	s.Cut(t, "web1")
	s.pim(t, "dave", "policy", "propose", "--yes").Want(t, 0)
	wait.Within(t, "revision 3 to take effect on db1", 4*delay, func() bool {
		return strings.Contains(s.Journal(t, "db1", "pim-hostd"), `now using a new policy revision" revision=3`)
	})
	s.Heal(t, "web1")
	s.awaitPolicy(t, "web1", "revision=3")
	if journal := s.Journal(t, "web1", "pim-hostd"); strings.Contains(journal, `waiting for its delay" revision=3`) {
		t.Errorf("web1 has waited again:\n%s", journal)
	}
	s.grant(t, "mallory", "web-deploy@web1", "5m")
	wait.Within(t, "mallory's login", time.Minute, func() bool { return s.ssh(t, "mallory", "deploy@web1", "true").Code == 0 })
	s.pim(t, "frank", "audit", "verify").Want(t, 0)
}
