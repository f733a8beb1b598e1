package statement

import (
	"errors"
	"fmt"
	"iter"
)

// MaxBatch is how many reports one batch holds. Its payload is bounded by MaxPayload too.
const MaxBatch = 1000

// Routine is one report in a batch. It has the batch's host, grant, number and order.
type Routine struct {
	What    ReportWhat `json:"what"` // one for which IsRoutine is true
	Session string     `json:"session,omitzero"`
	Service string     `json:"service"`
	Account Account    `json:"account,omitzero"`
	At      Time       `json:"at"`
	Why     string     `json:"why,omitzero"`
	Command string     `json:"command,omitzero"`
	Anchor  *Anchor    `json:"anchor,omitzero"`
	Extra   Extra      `json:"extra,omitzero"` // from rules 7 on
}

// IsRoutine reports whether a batch can hold reports of this kind. They change nothing that brokers decide by.
func (w ReportWhat) IsRoutine() bool {
	return w == SessionOpened || w == SessionClosed || w == CommandRan || w == SessionRecorded
}

// Each yields the reports in a batch, each as if the host had sent it alone, with its place from 1 on. Any other report
// yields itself, with the place 0.
func (r Report) Each() iter.Seq2[int, Report] {
	return func(yield func(int, Report) bool) {
		if r.What != ReportsBatched {
			yield(0, r)
			return
		}
		for i, one := range r.Batch {
			if !yield(i+1, r.part(one)) {
				return
			}
		}
	}
}

func (r Report) part(one Routine) Report {
	r.What = one.What
	r.Session = one.Session
	r.Service = one.Service
	r.Account = one.Account
	r.At = one.At
	r.Why = one.Why
	r.Command = one.Command
	r.Anchor = one.Anchor
	r.Extra = one.Extra
	r.Batch = nil
	return r
}

// checkBatch demands one grant for all reports, so that whoever may see a grant can be given the signed bytes.
func (r Report) checkBatch() error {
	switch {
	case r.What != ReportsBatched && len(r.Batch) > 0:
		return fmt.Errorf("%s: has fields that belong to another kind of report", r.What)
	case r.What != ReportsBatched:
		return nil
	case r.Grant == "" || len(r.Batch) == 0 || len(r.Batch) > MaxBatch:
		return fmt.Errorf("batch: requires a grant and 1 to %d reports", MaxBatch)
	case r.Session != "" || r.Account != "" || r.Why != "":
		return errors.New("batch: has fields that belong to another kind of report")
	}
	for i, one := range r.Batch {
		if !one.What.IsRoutine() {
			return fmt.Errorf("batch: report %d: what %.20q: expected opened, closed, ran or recorded", i+1, one.What)
		}
		if err := r.part(one).checkContent(); err != nil {
			return fmt.Errorf("batch: report %d: %w", i+1, err)
		}
	}
	return nil
}
