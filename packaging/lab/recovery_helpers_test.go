//go:build lab && slow

package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// shortGrace is the offline grace period of db-admin in a lab from upWithShortGrace.
const shortGrace = 15 * time.Second

// upWithShortGrace boots a lab whose role db-admin has an offline grace of shortGrace.
func upWithShortGrace(t testing.TB, flags ...string) fullLab {
	t.Helper()
	const role = "  db-admin:\n"
	text := strings.Replace(string(read(t, "policy.yaml")), role,
		fmt.Sprintf("%s    offline: {grace: %s}\n", role, shortGrace), 1)
	file := filepath.Join(t.TempDir(), "policy.yaml")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return fullLab{labtest.Up(t, append([]string{"--policy", file}, flags...)...)}
}

// wantRecovered is the final check of a recovery test, in a lab from upWithShortGrace. Once the grace period after the
// recovery has passed, db1 must still be in contact, and a new grant must work for ssh and sudo. frank must be able to
// verify the audit log and back it up.
func (s fullLab) wantRecovered(t *testing.T, recovered time.Time) {
	t.Helper()
	wait.Within(t, "db1 to have contact after the grace", shortGrace+time.Minute, func() bool {
		heard, err := time.Parse(time.RFC3339,
			strings.TrimSpace(string(read(t, filepath.Join(s.Tree(t, "db1"), "var/lib/pim-ssh/host/heard")))))
		return err == nil && heard.After(recovered.Add(shortGrace))
	})
	grant := s.grant(t, "erin", "db-admin@db1", "5m", "bob")
	s.awaitSuccess(t, "db1", "erin", "sudo -n -u postgres true")
	if got := s.ssh(t, "erin", "postgres@db1", "id -un").Want(t, 0); got.Out != "postgres\n" {
		t.Errorf("ssh postgres@db1 gives %q", got.Out)
	}
	s.pim(t, "erin", "cancel", grant).Ended(t)
	s.pim(t, "frank", "audit", "verify").Want(t, 0)
	key, err := signtest.NewAgeIdentity()
	if err != nil {
		t.Fatal(err)
	}
	s.pim(t, "frank", "cluster", "backup", "backup-"+grant, "--to", key.Recipient().String()).Want(t, 0)
}
