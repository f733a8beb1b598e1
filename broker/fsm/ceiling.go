package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/feature"
	"pim-ssh/broker/statement"
)

// From rules 7, each host has a ceiling: a hard limit on the bytes that it can add to the audit log in a day, even if
// it is compromised. The event that reaches the ceiling is followed by a BudgetSpent with Ceiling set. For the rest of
// the day, the host's reports are refused without an event. Hosts of every release then drop the report and skip its
// sequence number, so the next accepted report reveals the gap.
//
// The few messages that must not be lost are still accepted, up to a reserve. Once that is spent, the host is told to
// retry them later.

const (
	// defaultCeiling is about 500 000 sudo runs. It applies when the policy gives hosts no daily budget.
	defaultCeiling = 200_000_000
	// ceilingReserve is enough for about 15 000 reports that a grant has ended.
	ceilingReserve = 10_000_000
)

// ceilingOf returns 0 for a spender that has no ceiling.
func (s *State) ceilingOf(who event.Spender) int64 {
	switch budget := s.budgetOf(who); {
	case who.Host == "" || s.Rules() < feature.HostDailyLimit:
		return 0
	case budget > 0:
		return 2 * budget
	}
	return defaultCeiling
}

func (u spending) isAtCeiling(ceiling int64) bool { return u.Capped && u.Bytes >= ceiling }

// CeilingUntil returns when a host that has reached its daily ceiling may report again, or zero if it has not reached
// it.
func (s *State) CeilingUntil(host statement.HostName, now statement.Time) statement.Time {
	who := event.Spender{Host: host}
	tomorrow := dayOf(s.now).Add(statement.Day)
	if now >= tomorrow || !s.spendings.at(spenderKey(who)).isAtCeiling(s.ceilingOf(who)) {
		return 0
	}
	return tomorrow
}

// checkCeiling refuses what a host sends above its ceiling.
func (t *transition) checkCeiling(b statement.Body) error {
	who := event.Spender{Host: b.Header().Host}
	spent := t.spentToday(who)
	tomorrow := dayOf(t.now).Add(statement.Day)
	if who.Host == "" || !spent.isAtCeiling(t.state.ceilingOf(who)) {
		return nil
	}

	switch b := b.(type) {
	case statement.Report:
		if !passesCeiling(b, spent) {
			return broker.Refuse(broker.Denied, "daily-ceiling-reached", who.Host, tomorrow)
		}
	case statement.Enrolment: // a host of a pool must renew, or return, before it can report an end
		if t.state.identities[b.Identity] != who.Host && !t.state.wasDropped(who.Host, b.Identity) {
			return nil // a different machine that uses the same name
		}
	}

	if spent.Reserve >= ceilingReserve {
		return broker.Refuse(broker.Unavailable, "daily-reserve-spent", who.Host, tomorrow)
	}
	return nil
}

// passesCeiling reports whether a report may use the reserve. A host reports new host keys only once, and nobody could
// log in to it if they were lost.
//
// Any user can cause any number of recordings, so their final hashes get only the first half of the reserve.
func passesCeiling(r statement.Report, spent spending) bool {
	switch r.What {
	case statement.GrantEnded, statement.ResidueFound, statement.HostKeysChanged:
		return true
	}
	return r.What.Entry() || (hasFinalHash(r) && spent.Reserve < ceilingReserve/2)
}

// hasFinalHash reports whether a report holds only hashes of recordings, and at least one recording is over.
func hasFinalHash(r statement.Report) (has bool) {
	for _, one := range r.Each() {
		if one.Anchor == nil {
			return false
		}
		has = has || one.Anchor.Last
	}
	return has
}
