package ledger

import (
	"cmp"
	"os"
	"path/filepath"

	"pim-ssh/broker"
)

// A login gets its Unix groups once, and the PAM module does not ask the agent about an account that has none from a
// grant yet. So a file in this directory of RunDir makes the account's logins wait while its grant is being opened. The
// module ignores a file that is ten seconds old, and no verdict depends on one.
const joiningDir = "joining"

// delayLogins is called when a grant has just been proved.
func (l *Ledger) delayLogins(proved Grant) {
	g := *cmp.Or(proved.Claim, &proved.Grant)
	isStarting := g.From <= l.clock.Now()+1 && !proved.IsOver(l.clock.Now())
	if proved.Refused != nil || len(g.Groups) == 0 || !isStarting {
		return
	}
	dir := filepath.Join(l.config.RunDir, joiningDir)
	if os.MkdirAll(dir, 0o700) == nil {
		_ = os.WriteFile(filepath.Join(dir, string(g.Account)), nil, 0o600) // at worst, an early login lacks the groups
	}
}

// ResumeLogins is called when the agent has given a grant's groups, or has failed to.
func (l *Ledger) ResumeLogins(g broker.Grant) {
	if len(g.Groups) > 0 {
		_ = os.Remove(filepath.Join(l.config.RunDir, joiningDir, string(g.Account)))
	}
}
