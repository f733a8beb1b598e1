package event

import (
	"pim-ssh/broker"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// CheckLogTime returns an error if the audit log's time is more than MaxSkew ahead of the broker's clock. Only a
// restore can set the log's time back.
func CheckLogTime(logged, now statement.Time) error {
	if logged <= now.Add(MaxSkew) {
		return nil
	}
	return broker.Refusef(broker.Unavailable,
		"correct the broker's clock if it is wrong; otherwise wait until that date, or have an operator "+logtree.HintRestore,
		"the last event is dated %s, but the broker's clock shows %s, so it refuses all changes", logged, now)
}
