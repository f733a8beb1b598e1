package report

import (
	"cmp"
	"errors"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/spool"
)

// Anybody may use the first three quarters of the places for waiting reports. Of the rest each person gets an eighth,
// so one person's sudo runs neither keep out nor displace the reports about others.

// share is what one person has used of the last quarter.
type share struct {
	routine, closed int
	dropping        bool // a number was left out for what is dropped
}

// checkShare refuses a routine report of a person whose share is used up, and merges that person's reports of closed
// sessions. The caller holds the spool's lock.
func (r *Reporter) checkShare(report statement.Report) error {
	size := r.MaxWaiting / 32
	if r.Count < r.MaxWaiting*3/4 || size == 0 {
		clear(r.shares)
		return nil
	}
	// a refusal may have no grant
	who := cmp.Or(r.host.AccountOf(report.Grant), report.Account)
	if r.shares[who] == nil {
		r.shares[who] = &share{}
	}
	switch used := r.shares[who]; {
	case report.What == statement.SessionClosed:
		if used.closed++; used.closed <= size {
			return nil
		}
		used.closed = 0
		names, err := r.files.List(spool.ReportDir)
		if err == nil {
			err = r.mergeClosed(names)
		}
		if err != nil { // the report of an end is written all the same
			r.log.Error("reports of closed sessions are not merged", "error", err)
		}
	case isKept(report.What):
	case used.routine < size:
		used.routine++
	case used.dropping:
		return errNoRoom
	default:
		used.dropping = true
		r.log.Error("one person's reports are dropped: too many wait for a broker", "account", who, "waiting", r.Count)
		_, err := r.files.NextSequence(1)
		return errors.Join(errNoRoom, err)
	}
	return nil
}
