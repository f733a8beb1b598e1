package doctor

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/storage"
)

func TestDryRunOfEnforcementRefusesADamagedEnrolmentButNotAMissingOne(t *testing.T) {
	p := HostState{Platform: configfiles.Debian(), AgentDir: t.TempDir(), Now: time.Now}
	p.TryStack = func(_, _, _ string) error { return nil }
	refuses := func() bool {
		p.Chain, p.Host, p.Unread = storage.ReadPolicy(p.AgentDir, slog.New(slog.DiscardHandler))
		return slices.ContainsFunc(Assess(t.Context(), p, Outcome{}).Findings, func(f Finding) bool {
			return f.ID == finding.NotEnrolled
		})
	}
	if refuses() {
		t.Error("a machine is refused because it is not enrolled yet")
	}
	if err := os.WriteFile(filepath.Join(p.AgentDir, storage.EnrolmentFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if !refuses() {
		t.Error("a damaged enrolment is taken for none")
	}
}
