package report

import (
	"cmp"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// Anybody may use the first three quarters of the slots for waiting reports. Of the rest each person gets an eighth,
// so one person's sudo runs neither keep out nor displace the reports about others.

// share is what one person has used of the last quarter.
type share struct {
	routine, closed int
	dropping        bool // it was logged that reports are dropped
}

// checkShare refuses a routine report of a person whose share is used up, and merges that person's reports of closed
// sessions. The caller holds filesMu.
func (o *outbox) checkShare(report statement.Report) error {
	size := o.maxWaiting / 32
	if o.count < o.maxWaiting*3/4 || size == 0 {
		clear(o.shares)
		return nil
	}
	// a refusal may have no grant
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
		names, err := o.spool.List(storage.ReportDir)
		if err == nil {
			err = o.mergeClosed(names)
		}
		if err != nil { // the report of an end is written all the same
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
