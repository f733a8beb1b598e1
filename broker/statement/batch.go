package statement

import (
	"errors"
	"fmt"
	"iter"
)

// MaxBatch is how many reports one batch holds. Its payload is bounded by MaxPayload too.
const MaxBatch = 1000

// Routine is one report inside a batch, such as the start of a session or a sudo command. It has no Host, Grant,
// Sequence or Order field, because the enclosing Report holds those for the whole batch.
type Routine struct {
	What    ReportWhat `json:"what"` // must satisfy IsRoutine
	Session string     `json:"session,omitzero"`
	Service string     `json:"service"`
	Account Account    `json:"account,omitzero"`
	At      Time       `json:"at"`
	Why     string     `json:"why,omitzero"`
	Command string     `json:"command,omitzero"`
	Anchor  *Anchor    `json:"anchor,omitzero"`
	Extra   Extra      `json:"extra,omitzero"` // requires rules version 7
}

// IsRoutine reports whether a host may send this kind of report in a batch. These kinds only describe activity, and
// never affect what the brokers decide.
func (w ReportWhat) IsRoutine() bool {
	return w == SessionOpened || w == SessionClosed || w == CommandRan || w == SessionRecorded
}

// Each yields each report in a batch as if the host had sent it separately, with its 1-based position. If r is not a
// batch, it yields r itself with position 0.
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

// checkBatch validates a batch. All its reports must belong to one grant, so that the signed batch can be shown to
// anyone who may see that grant.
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
