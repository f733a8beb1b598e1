package statement

import (
	"errors"
	"fmt"
	"slices"
)

// Since rules version 7, reports have structured fields for facts that earlier releases encoded in sentences.
// Report.Why and Report.Items remain for human readers. Code should use the methods in this file, which read the field
// if it is set, and otherwise parse the sentence (sentences.go).

// Order says whether a host sent a report out of turn. It is empty for a report that was sent in chronological order.
type Order string

// The ways in which a report can be out of order.
const (
	Ahead Order = "ahead" // the report overtook older reports that the host had not sent yet
	// CaughtUp marks the second copy of a GrantEnded report. The first copy overtook older reports, and this one
	// confirms that those have now been sent too.
	CaughtUp Order = "caught-up"
)

// IsAhead reports whether the host sent this report before reports of earlier events. Before rules version 7, only a
// GrantEnded report can be marked this way.
func (r Report) IsAhead() bool { return r.order() == Ahead }

// IsEndAhead reports whether r is a GrantEnded report that overtook older reports. Those may still arrive after it.
func (r Report) IsEndAhead() bool { return r.What == GrantEnded && r.IsAhead() }

// IsCaughtUp reports whether r is the second copy of a GrantEnded report. The first copy overtook older reports, and
// the second confirms that the host has now sent those too.
func (r Report) IsCaughtUp() bool { return r.order() == CaughtUp }

func (r Report) order() Order {
	if r.Order != "" || r.What != GrantEnded {
		return r.Order
	}
	return parseOrder(r.Why)
}

// LeftBehind returns the changes that a host found after a grant, most severe first. It is empty for other kinds of
// report.
func (r Report) LeftBehind() Residue {
	switch {
	case r.What != ResidueFound:
		return Residue{}
	case r.Residue != nil:
		return r.Residue.WorstFirst()
	}
	return parseResidue(r.Items).WorstFirst()
}

// ClockSkew returns how far the host's clock is ahead of the brokers', if this is a readiness report that says so.
func (r Report) ClockSkew() (skew Seconds, found bool) {
	if r.Skew != 0 || r.What != HostReady {
		return r.Skew, r.Skew != 0
	}
	return parseSkew(r.Items)
}

// HasFields reports whether the report has a field that requires rules version 7.
func (r Report) HasFields() bool {
	return r.Order != "" || r.Residue != nil || r.Skew != 0 || r.Extra != "" ||
		slices.ContainsFunc(r.Batch, func(one Routine) bool { return one.Extra != "" })
}

// WithFields returns the report with the structured fields of rules version 7 filled in.
func (r Report) WithFields() Report {
	skew, _ := r.ClockSkew()
	r.Order = r.order()
	r.Skew = skew
	if r.What == ResidueFound {
		r.Residue = new(r.LeftBehind())
	}
	return r
}

// WithoutFields returns the report without the fields that rules version 7 added, so that release 0.3.0 can read it.
// Their information survives only where r.Why or r.Items also has it as text. Hosts use this form to store reports on
// disk, and to send them under older rules versions.
func (r Report) WithoutFields() Report {
	if r.What == GrantEnded && r.Order != "" {
		r.Why = withOrder(r.Why, r.Order)
	}
	r.Order = ""
	r.Residue = nil
	r.Skew = 0
	r.Extra = ""
	r.Batch = slices.Clone(r.Batch)
	for i := range r.Batch {
		r.Batch[i].Extra = ""
	}
	return r
}

func (r Report) checkFacts() error {
	switch {
	case r.Order != "" && r.Order != Ahead && r.Order != CaughtUp:
		return fmt.Errorf("order %.20q: expected ahead or caught-up", r.Order)
	case r.Order == CaughtUp && r.What != GrantEnded, r.Residue != nil && r.What != ResidueFound,
		r.Skew != 0 && r.What != HostReady:
		return fmt.Errorf("%s: has fields that belong to another kind of report", r.What)
	case r.Skew < -Seconds(maxTime) || r.Skew > Seconds(maxTime):
		return errors.New("skew: too large")
	case r.Residue != nil:
		return firstError(inField("residue", r.Residue.check()), r.Extra.check())
	}
	return r.Extra.check()
}
