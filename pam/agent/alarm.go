package agent

import (
	"context"
	"log/slog"

	"pim-ssh/broker"
)

// LevelAlert is the level of what a person is to look at at once: journald's alert.
const LevelAlert = slog.LevelError + 4

// alertIfUnapproved writes an alert to the journal when a grant opens that nobody approved beforehand. This host does
// so itself, before anything can start, so no broker can keep the line out of the journal. A grant that an earlier
// agent opened has its alert already.
func (a *Agent) alertIfUnapproved(g broker.Grant) {
	if _, exists := a.Units.Cgroup(g.Stem); !g.RaisesAlarm(a.Ledger.Facts().Chain.Current()) || exists {
		return
	}
	a.Log.Log(context.Background(), LevelAlert, "A GRANT OPENS THAT NOBODY APPROVED", "grant", g.ID, "person", g.Person,
		"account", g.Account, "role", g.Role,
		"asked", g.Asked, "until", g.Until)
}
