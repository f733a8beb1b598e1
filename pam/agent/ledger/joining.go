package ledger

import (
	"cmp"
	"os"
	"path/filepath"
)

// joiningDir, in RunDir, has a marker file for each account that a grant is about to add to Unix groups. The PAM module
// delays logins to that account while the file exists, for at most ten seconds. Otherwise an early login would lack the
// groups for its whole life. The agent cannot delay such a login itself, because the module does not ask it about an
// account without granted groups. The files never change whether a login is allowed.
const joiningDir = "joining"

// DelayLogins makes logins to the user's account wait until the account has been added to the grant's Unix groups. It
// is called when a grant has just been verified, and again when the agent first sets it up. The agent calls resume once
// adding the groups has succeeded or failed.
func (l *Ledger) DelayLogins(proved Grant) (resume func()) {
	g := *cmp.Or(proved.Claim, &proved.Grant)
	isStarting := g.From <= l.clock.Now()+1 && !proved.IsOver(l.clock.Now())
	if proved.Refused != nil || len(g.Groups) == 0 || !isStarting {
		return func() {}
	}
	file := filepath.Join(l.config.RunDir, joiningDir, string(g.Account))
	if os.MkdirAll(filepath.Dir(file), 0o700) == nil {
		_ = os.WriteFile(file, nil, 0o600) // at worst, an early login lacks the groups
	}
	return func() { _ = os.Remove(file) }
}
