package hostverify

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
)

// Machines is the history of one host name: which machines had it and when, oldest first. It verifies only
// LastReport. Fleet fills it from verified enrolments and their signed times, and searches of the audit log fill it
// from unverified events.
type Machines []Term

// Term is an uninterrupted period in which one machine had a host name.
type Term struct {
	Identity    statement.Key
	Token       statement.HostToken
	From, Until statement.Time // the period; it ends at broker.Never if the machine still has the name
	IsDropped   bool           // the period ended because brokers dropped the machine from its pool
	Removed     statement.Time // when an operator removed the machine, or zero; can be after the period ended
	LastReport  *uint64        // if the machine replaced this identity: the number of its last report, as it signed it
}

// Enrol records that a machine took the host name with the enrolment p, unless the machine has it already. Like append,
// it returns the updated slice.
func (all Machines) Enrol(p statement.Proof, identity statement.Key, token statement.HostToken, at statement.Time) Machines {
	current := all.current()
	if token.Replaces != "" && token.Replaces == current.Identity {
		if enrolment, _, err := statement.OpenAs[statement.Enrolment](p); err == nil {
			current.LastReport = &enrolment.LastReport
		}
	}
	if current.Until == broker.Never && current.Identity == identity {
		return all
	}
	current.Until = min(current.Until, at)
	token.SignIn = statement.SignIn{} // save memory: ID tokens are large, and pools have many machines
	return append(all, Term{Identity: identity, Token: token, From: at, Until: broker.Never})
}

// Drop records that brokers dropped a machine from its pool. Nobody signs a drop, so brokers could invent one. It is
// therefore ignored unless the machine is a pool host and the current owner of the host name.
func (all Machines) Drop(identity statement.Key, at statement.Time) {
	current := all.current()
	if current.Until == broker.Never && current.Identity == identity && current.Token.Pool != "" {
		current.Until = at
		current.IsDropped = true
	}
}

// Remove notes an operator's removal of a machine.
func (all Machines) Remove(identity statement.Key, at statement.Time) {
	for i, t := range all {
		if t.Identity == identity {
			all[i].Until = min(t.Until, at)
			all[i].Removed = cmp.Or(t.Removed, at)
		}
	}
}

// current returns the period of the machine that had the host name most recently, or an empty Term if no machine had
// it.
func (all Machines) current() *Term {
	if len(all) == 0 {
		return &Term{}
	}
	return &all[len(all)-1]
}

// Of returns the periods in which one machine had the host name.
func (all Machines) Of(identity statement.Key) Machines {
	return lists.Keep(all, func(t Term) bool { return t.Identity == identity })
}

// wasPresent reports whether a machine may have been enrolled at some time between from and until. It is false if the
// machine enrolled only later, or was out of its pool for that whole period.
func (all Machines) wasPresent(identity statement.Key, from, until statement.Time) bool {
	return slices.ContainsFunc(all.Of(identity), func(t Term) bool {
		return t.From <= until && (!t.IsDropped || t.Until >= from)
	})
}

// retired returns when a machine was removed or another machine took its name, or zero if neither happened.
func (all Machines) retired(identity statement.Key, enrolled statement.Time) (first statement.Time) {
	for _, t := range all {
		var at statement.Time
		if t.Identity == identity {
			at = t.Removed
		} else if t.From > enrolled {
			at = t.From
		}
		if at != 0 {
			first = min(cmp.Or(first, at), at)
		}
	}
	return first
}
