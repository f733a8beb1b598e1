package report

import (
	"cmp"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// The first three quarters of the queue's slots are shared. Of the last quarter each user gets an eighth, so that one
// user's sudo runs cannot crowd out the reports about others.

// share counts one user's reports in the last quarter of the queue.
type share struct {
	routine, closed int
	dropping        bool // the dropping of this user's reports has been logged
}

// checkShare refuses a routine report if its user's share is used up. Reports of closed sessions are merged instead.
// The caller holds filesMu.
func (o *outbox) checkShare(report statement.Report) error {
	size := o.maxWaiting / 32
	if o.count < o.maxWaiting*3/4 || size == 0 {
		clear(o.shares)
		return nil
	}

	// Fall back to the report's account, because a refusal may have no grant.
	who := cmp.Or(o.host.AccountOf(report.Grant), report.Account)
	if o.shares[who] == nil {
		o.shares[who] = &share{}
	}

	switch used := o.shares[who]; {
	case report.What == statement.SessionClosed:
		used.closed++
		if used.closed <= size {
			return nil
		}
		used.closed = 0
		names, err := o.agentDir.List(storage.ReportDir)
		if err == nil {
			err = o.mergeClosed(names)
		}
		if err != nil { // the closed session is reported anyway
			o.log.Error("cannot merge the reports of closed sessions", "error", err)
		}
	case isKept(report.What):
	case used.routine < size:
		used.routine++
	case used.dropping:
		return errQueueFull
	default:
		used.dropping = true
		o.log.Error("dropping one user's reports: too many are waiting for a broker; run pim-hostd doctor", "account", who, "waiting", o.count)
		return errQueueFull
	}
	return nil
}
