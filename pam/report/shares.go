package report

import (
	"cmp"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// Once the queue of reports is three quarters full, each user may fill only an eighth of the remaining quarter. This
// keeps one user's sudo runs from crowding out the reports about other users.

// share tracks how much of a nearly full queue one user has used. It counts only the reports that were added after the
// queue became three quarters full.
type share struct {
	routine, closed int
	dropping        bool // the dropping of this user's reports has been logged
}

// checkShare limits how many reports about one user are added while the queue is nearly full. Once the user is over the
// limit, it returns an error for their routine reports. A "session closed" report is still accepted, but the queued
// reports of that kind are merged to free space. The caller holds filesMu.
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
