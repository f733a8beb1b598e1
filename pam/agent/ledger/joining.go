package ledger

import (
	"cmp"
	"os"
	"path/filepath"
)

// joiningDir, in RunDir, has a file for each account whose logins must wait while a grant adds it to Unix groups. A
// login reads its groups only once, and the PAM module does not ask the agent about an account that has no granted
// groups yet. The module ignores a file after ten seconds, and no access decision depends on these files.
const joiningDir = "joining"

// DelayLogins makes logins to the holder's account wait for a grant's groups. It is called when a grant has just been
// proved, and when it is first opened. The agent calls resume once the groups are in effect or have failed.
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
