package ledger

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/spool"
)

// Reports takes what the brokers are to know. Nothing that it does or returns allows a start.
type Reports interface {
	// Put queues a report, and never waits.
	Put(statement.Report)
	// Refused reports that somebody was refused; grant may be empty.
	Refused(service string, account statement.Account, grant broker.Stem, why string)
	// Ended reports that a grant is over on this host, and how many sessions and processes ended with it.
	Ended(grant broker.Stem, how spool.EndedHow, sessions, processes int)
	// HasRoom reports whether one more report may wait without another being dropped.
	HasRoom() bool
	// Flush returns when the queued reports are on disk.
	Flush()
	// Send submits reports to a broker until ctx ends.
	Send(ctx context.Context, submit func(context.Context, statement.Proof) error)
}
