package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// From rules version 7, there is a hard limit on the bytes that a host can add to the audit log in a day, even if the
// host is compromised. Events, error codes and JSON fields call this limit the "ceiling".
//
// When a host reaches the limit, brokers log one BudgetSpent event. For the rest of the day they refuse the host's
// reports, without logging the refusals. Hosts of every release discard a refused report and do not reuse its sequence
// number. The gap in the numbers later shows that reports are missing.
//
// A few essential messages, such as the end of a grant, are still accepted. They count against an extra allowance, the
// "reserve". Once that is used up too, the host is told to send them again later.

const (
	// defaultHardLimit is a host's daily limit in bytes if the policy gives hosts no daily budget. It allows about
	// 500,000 sudo runs.
	defaultHardLimit = 200_000_000
	// hardLimitReserve is a host's extra daily allowance, in bytes, for essential messages after it has reached its hard
	// limit. It is enough to report the end of about 15,000 grants.
	hardLimitReserve = 10_000_000
)

// hardLimitOf returns the hard limit on the bytes that a host may add to the audit log in a day, or 0 if no limit
// applies.
func (s *State) hardLimitOf(who event.Spender) int64 {
	switch budget := s.budgetOf(who); {
	case who.Host == "" || s.Rules() < feature.HostDailyLimit:
		return 0
	case budget > 0:
		return 2 * budget
	}
	return defaultHardLimit
}

func (u spending) isAtHardLimit(hardLimit int64) bool { return u.Capped && u.Bytes >= hardLimit }

// HardLimitUntil returns when a host that has reached its daily hard limit may report again, or zero if it has not
// reached it.
func (s *State) HardLimitUntil(host statement.HostName, now statement.Time) statement.Time {
	who := event.Spender{Host: host}
	tomorrow := dayOf(s.now).Add(statement.Day)
	if now >= tomorrow || !s.spendings.at(spenderKey(who)).isAtHardLimit(s.hardLimitOf(who)) {
		return 0
	}
	return tomorrow
}

// checkHardLimit refuses messages from a host that has reached its hard daily limit on audit log bytes. Essential
// messages are still accepted, until the extra allowance for them (hardLimitReserve) is used up.
func (t *transition) checkHardLimit(b statement.Body) error {
	who := event.Spender{Host: b.Header().Host}
	spent := t.spentToday(who)
	tomorrow := dayOf(t.now).Add(statement.Day)
	if who.Host == "" || !spent.isAtHardLimit(t.state.hardLimitOf(who)) {
		return nil
	}

	switch b := b.(type) {
	case statement.Report:
		if !isExemptFromHardLimit(b, spent) {
			return broker.Refuse(broker.Denied, "daily-ceiling-reached", who.Host, tomorrow)
		}
	case statement.Enrolment:
		// Enrolments count as essential messages. A pool host may have to renew its enrolment or rejoin its pool before
		// it can send other essential messages, such as the end of a grant.
		if t.state.identities[b.Identity] != who.Host && !t.state.wasDropped(who.Host, b.Identity) {
			return nil // a different machine that uses the same name
		}
	}

	if spent.Reserve >= hardLimitReserve {
		return broker.Refuse(broker.Unavailable, "daily-reserve-spent", who.Host, tomorrow)
	}
	return nil
}

// isExemptFromHardLimit reports whether a report is important enough to be accepted after the host has reached its hard daily
// limit. Such reports use an extra allowance, hardLimitReserve. New SSH host keys qualify because they are reported only
// once, and nobody could log in if that report were lost.
//
// The report with the last hash of a session recording is accepted only while more than half of the allowance is left.
// A user can start any number of recorded sessions, so those reports could otherwise use up the whole allowance.
func isExemptFromHardLimit(r statement.Report, spent spending) bool {
	switch r.What {
	case statement.GrantEnded, statement.ResidueFound, statement.HostKeysChanged:
		return true
	}
	return r.What.Entry() || (hasFinalHash(r) && spent.Reserve < hardLimitReserve/2)
}

// hasFinalHash reports whether a batch of reports consists only of hashes of recording chunks, and includes the last
// chunk of some session recording.
func hasFinalHash(r statement.Report) (has bool) {
	for _, one := range r.Each() {
		if one.Anchor == nil {
			return false
		}
		has = has || one.Anchor.Last
	}
	return has
}
