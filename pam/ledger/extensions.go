package ledger

import (
	"errors"

	"pim-ssh/broker"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/spool"
)

// IsExtensionOf reports whether an entry's grant continues another without a gap. It is also true for an extension
// that has lapsed, because a third grant may extend it in turn. The caller holds the ledger's lock, at least for
// reading.
func (e *Entry) IsExtensionOf(g broker.Grant, h broker.Host) bool {
	x := e.Grant
	return e.Refused == nil && (e.Ended == nil || e.Ended.How == spool.EndedByLapse) && x.Extends == g.ID &&
		x.Person == g.Person && x.Role == g.Role &&
		x.From <= g.Until && x.Until > g.Until && NotForHost(x, h) == nil
}

// Extensions returns every entry that may extend another, by the grant that it extends.
func (l *Ledger) Extensions() map[broker.GrantID][]*Entry {
	l.RLock()
	defer l.RUnlock()
	found := map[broker.GrantID][]*Entry{}
	for _, e := range l.Entries {
		if e.Refused == nil && e.Grant.Extends != "" {
			found[e.Grant.Extends] = append(found[e.Grant.Extends], e)
		}
	}
	return found
}

// MayExtend returns an error if an extension may not prolong a grant: one that may start nothing may prolong nothing.
// An extension that is already open continues, as sessions do.
func (s Snapshot) MayExtend(e *Entry, g broker.Grant) error {
	switch {
	case e.Present:
		return nil
	case s.Halt != nil:
		return s.Halt
	case s.WhyRoleWithheld(g) != nil:
		return s.WhyRoleWithheld(g)
	case s.Now().Add(clock.MaxBehind) < s.Floor:
		return ErrClockBehind
	case s.Now() >= g.Expires:
		return errors.New("the policy expired")
	case g.Newest > s.Now().Add(broker.MaxAhead):
		return errors.New("a statement was made in the future")
	}
	return nil
}
