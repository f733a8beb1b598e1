package ledger

import (
	"cmp"
	"os"
	"path/filepath"
)

// joiningDir, in RunDir, has a marker file for each account that a grant is about to add to Unix groups. While the file
// exists, the PAM module delays logins to that account, for at most ten seconds. Otherwise a login that came a moment
// too early would never get the groups. The files never change whether a login is allowed.
//
// The module has to do the waiting, because it does not ask the agent about such an account until the groups have been
// added.
const joiningDir = "joining"

// DelayLogins makes logins to the user's account wait, so that they do not start before the account is in the grant's
// Unix groups. Calling the returned function ends the wait. The agent does that after it has tried to add the groups,
// even if that failed.
//
// DelayLogins is called twice: when the grant has just been verified, and when the agent first sets it up.
func (l *Ledger) DelayLogins(proved Grant) (resume func()) {
	g := *cmp.Or(proved.Claim, &proved.Grant)
	isStarting := g.From <= l.clock.Now()+1 && !proved.IsOver(l.clock.Now())
	if proved.Refused != nil || len(g.Groups) == 0 || !isStarting {
		return func() {}
	}
	file := filepath.Join(l.config.RunDir, joiningDir, string(g.Account))
	if os.MkdirAll(filepath.Dir(file), 0o700) == nil {
		_ = os.WriteFile(file, nil, 0o600) // if this fails, logins are not delayed, and at worst one starts without the grant's groups
	}
	return func() { _ = os.Remove(file) }
}
