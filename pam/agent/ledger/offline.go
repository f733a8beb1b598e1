package ledger

import (
	"fmt"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/clock"
)

// A role's offline limit refuses new sessions on a host that has not reached a broker for too long.

// StaleError means that this host has been out of contact with the brokers for longer than the role allows. Retrying
// does not help until somebody restores the connection.
type StaleError string

func (s StaleError) Error() string { return string(s) }

// StaleHint says what a user can do about a StaleError.
const StaleHint = "pim-ssh host list, and tell an operator that this host cannot reach the brokers"

// CheckFresh returns an error if the last contact is older than a role allows for new sessions. Running sessions are
// not affected.
func (c Contact) CheckFresh(offline policy.Offline, m clock.Moment) error {
	limit := strictLimit
	switch offline.Mode {
	case policy.OfflineWindow:
		return nil
	case policy.OfflineGrace:
		limit = offline.Grace.Std()
	}

	if c.Wall == 0 {
		return StaleError(fmt.Sprintf("this host has not reached a broker yet (offline: %s)", offline.Mode))
	}
	if age := max(m.Wall.Sub(c.Wall.Std()), m.Boot-c.Boot); age > limit {
		return StaleError(fmt.Sprintf("this host last reached a broker %s ago, and the role allows no new sessions "+
			"after %s without contact (offline: %s)",
			age.Round(time.Second), limit, offline.Mode))
	}
	return nil
}
