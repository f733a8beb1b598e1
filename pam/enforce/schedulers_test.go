package enforce

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/units"
)

// Somebody in a session of a role's account makes it linger, again and again. This must not stop grants or end
// sessions.
func TestThreatLingeringAccountsStopNothing(t *testing.T) {
	const account = "pimlingertest"
	if err := os.MkdirAll(units.LingerDir, 0o755); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(units.LingerDir, account)
	t.Cleanup(func() { _ = os.Remove(file) })
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	h := Host{Plan: configfiles.Plan{GrantOnly: []statement.Account{account}}}.withPasswd(system.Passwd{{Name: account, UID: 61077}})
	if found := ids(h.verifySchedulers()); slices.Contains(found, "linger") ||
		!slices.Contains(found, "user_manager") {
		t.Errorf("ways past the grants: %q, want its user manager, which is not masked, and not that it lingers", found)
	}
	if found := ids(h.VerifyLinger()); !slices.Equal(found, []finding.ID{"linger"}) {
		t.Errorf("the doctor says %q", found)
	}
}

func ids(found []finding.Finding) (all []finding.ID) {
	for _, f := range found {
		all = append(all, f.ID)
	}
	return all
}
