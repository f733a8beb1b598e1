package fsm

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// usage records how much time one user has had in one role that has a time budget.
type usage struct {
	Person  statement.Person   `json:"person"`
	Role    statement.RoleName `json:"role"`
	Windows []usedWindow       `json:"spans"`            // in the order in which the grants opened
	Subject Holder             `json:"subject,omitzero"` // set for an SSO user whom the policy does not list
}

// usageKey identifies one user's time budget for one role. The key stays the same whether the user signs with a listed
// key or through SSO, and even if their identity provider renames them.
type usageKey struct {
	holder Holder
	role   statement.RoleName
}

func usageKeyOf(who Signer, role statement.RoleName) usageKey {
	if who.Person.FromDirectory() {
		return usageKey{who.Holder(), role}
	}
	return usageKey{Holder(who.Person), role}
}

func (u *usage) key() usageKey { return usageKey{cmp.Or(u.Subject, Holder(u.Person)), u.Role} }

// dropAt returns the time after which sweepUsage may delete this record. It returns Never unless the record belongs to
// an SSO user whom the policy does not list. The old records of other users are deleted by dropOldUsage instead,
// whenever a revision is adopted.
func (u *usage) dropAt() (at statement.Time) {
	if u.Subject == "" {
		return broker.Never
	}
	for _, one := range u.Windows {
		at = max(at, one.Until.Add(policy.MaxPer))
	}
	return at - at%3600 + 3600 // round up to a full hour, so that old records are deleted in hourly batches
}

func holderOf(g broker.Grant) Signer { return Signer{g.Person, g.SignIn} }

// usedWindow is one grant's window, shortened if the grant ended early.
type usedWindow struct {
	Grant broker.GrantID `json:"grant"`
	From  statement.Time `json:"from"`
	Until statement.Time `json:"until"`
}

// over reports whether a window no longer counts against the budget, because it is too old or has zero length.
func (one usedWindow) over(now statement.Time) bool {
	return one.Until <= max(one.From, now.Add(-policy.MaxPer))
}

// maxWindows limits how many grants a user can have within policy.MaxPer, for one role that has a time budget. The list
// of those grants must stay short, because all of it is hashed again for the state's digest after each change.
const maxWindows = 2000

// Used returns how long a user has held a role recently, plus the remaining time of their open grants. The per
// parameter says how far to look back.
func (s *State) Used(who Signer, role statement.RoleName, per statement.Seconds,
	now statement.Time) statement.Seconds {
	total := statement.Seconds(0)
	if windows := s.usage[usageKeyOf(who, role)]; windows != nil {
		for _, one := range windows.Windows {
			total += max(0, one.Until.Sub(max(one.From, now.Add(-per))))
		}
	}
	return total
}

// checkBudget refuses a request that would take the user over the role's time budget. The argument "more" is the amount
// of time that is being requested.
func (t *transition) checkBudget(who Signer, name statement.RoleName, role policy.Role,
	more statement.Seconds) error {
	b := role.Budget
	person := who.Person
	if b == (policy.Budget{}) {
		return nil
	}
	if windows := t.state.usage[usageKeyOf(who, name)]; windows != nil && len(windows.Windows) >= maxWindows &&
		!slices.ContainsFunc(windows.Windows, func(one usedWindow) bool { return one.over(t.now) }) {
		return broker.Refuse(broker.Denied, "windows-too-many", person, len(windows.Windows), name,
			policy.MaxPer/statement.Day)
	}

	used := t.state.Used(who, name, b.Per, t.now) + t.timeOpened(usageKeyOf(who, name))
	if used+more <= b.Time {
		return nil
	}

	left := max(0, b.Time-used)
	if left == 0 {
		return broker.Refuse(broker.Denied, "budget-spent", left.Std(), b.Time.Std(), b.Per.Std(), name, person,
			used.Std(), more.Std())
	}
	return broker.Refuse(broker.Denied, "budget-exceeded", left.Std(), b.Time.Std(), b.Per.Std(), name, person,
		used.Std(), more.Std())
}

// timeOpened returns the total length of the grants that the current command has already opened for one user and role.
// The state does not include those grants yet.
//
// One command can open several grants: under a new policy revision, several pending requests may suddenly have enough
// approvals.
func (t *transition) timeOpened(key usageKey) statement.Seconds {
	total := statement.Seconds(0)
	for _, e := range t.events {
		if opened, is := e.(*event.GrantOpened); is && usageKeyOf(holderOf(opened.Grant), opened.Grant.Role) == key {
			total += opened.Grant.Until.Sub(opened.Grant.From)
		}
	}
	return total
}

// addUsage counts a new grant against its role's budget.
func (s *State) addUsage(g broker.Grant) {
	if s.chain.Current().Roles[g.Role].Budget == (policy.Budget{}) {
		return
	}

	key := usageKeyOf(holderOf(g), g.Role)
	after := &usage{Person: g.Person, Role: g.Role}
	if g.Person.FromDirectory() {
		after.Subject = key.holder
	}

	if before := s.usage[key]; before != nil {
		after.Windows = lists.Drop(before.Windows,
			func(one usedWindow) bool { return one.over(s.now) })
	}
	after.Windows = append(after.Windows, usedWindow{g.ID, g.From, g.Until})
	s.putUsage(after)
}

// cutUsage refunds the unused time of a grant that ended early.
func (s *State) cutUsage(g *broker.Grant) {
	before := s.usage[usageKeyOf(holderOf(*g), g.Role)]
	if before == nil {
		return
	}
	after := &usage{Person: before.Person, Role: g.Role, Windows: slices.Clone(before.Windows), Subject: before.Subject}
	for i, one := range after.Windows {
		if one.Grant == g.ID {
			after.Windows[i].Until = max(one.From, min(one.Until, s.now))
		}
	}
	s.putUsage(after)
}

// putUsage stores u, which must not be modified afterwards.
func (s *State) putUsage(u *usage) {
	s.usageSums.Set(u.key(), u)
	s.usage[u.key()] = u
	s.usageSweepAt = min(s.usageSweepAt, u.dropAt())
}

func (s *State) deleteUsage(key usageKey) {
	s.usageSums.Set(key, nil)
	delete(s.usage, key)
}

// sweepUsage deletes the old time budget records of SSO users whom the policy does not list. Other users' records are
// cleaned up whenever a revision is adopted. That is not enough here, because any number of SSO users can come and go
// between two revisions.
func (s *State) sweepUsage() {
	s.usageSweepAt = broker.Never
	for key, u := range s.usage {
		if at := u.dropAt(); s.now > at {
			s.deleteUsage(key)
		} else {
			s.usageSweepAt = min(s.usageSweepAt, at)
		}
	}
}

func compareUsage(a, b *usage) int {
	return cmp.Or(cmp.Compare(a.Person, b.Person), cmp.Compare(a.Role, b.Role), cmp.Compare(a.Subject, b.Subject))
}
