package fsm

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// usage is what one person used of one role that has a budget.
type usage struct {
	Person  statement.Person   `json:"person"`
	Role    statement.RoleName `json:"role"`
	Windows []usedWindow       `json:"spans"` // in the order in which the grants opened

	sum statement.Hash
}

// usedWindow is one grant's window, cut where the grant ended.
type usedWindow struct {
	Grant broker.GrantID `json:"grant"`
	From  statement.Time `json:"from"`
	Until statement.Time `json:"until"`
}

// over reports whether a window no longer counts: it is too old, or nothing of it was used.
func (one usedWindow) over(now statement.Time) bool {
	return one.Until <= max(one.From, now.Add(-policy.MaxPer))
}

// maxWindows is how many windows of one role within policy.MaxPer count for one person. All of them are hashed with
// each change.
const maxWindows = 2000

// personRole is a person with a role.
type personRole struct {
	person statement.Person
	role   statement.RoleName
}

// Used returns how much window time a person had of a role within the last per seconds before now. It includes what is
// still to come of open grants.
func (s *State) Used(person statement.Person, role statement.RoleName, per statement.Seconds,
	now statement.Time) statement.Seconds {
	total := statement.Seconds(0)
	if windows := s.usage[personRole{person, role}]; windows != nil {
		for _, one := range windows.Windows {
			total += max(0, one.Until.Sub(max(one.From, now.Add(-per))))
		}
	}
	return total
}

// checkBudget refuses more time than the role's budget allows.
func (t *transition) checkBudget(person statement.Person, name statement.RoleName, role policy.Role,
	more statement.Seconds) error {
	b := role.Budget
	if b == (policy.Budget{}) {
		return nil
	}
	if windows := t.state.usage[personRole{person, name}]; windows != nil && len(windows.Windows) >= maxWindows &&
		!slices.ContainsFunc(windows.Windows, func(one usedWindow) bool { return one.over(t.now) }) {
		return broker.Refuse(broker.Denied, "windows-too-many", person, len(windows.Windows), name,
			policy.MaxPer/statement.Day)
	}
	used := t.state.Used(person, name, b.Per, t.now) + t.timeOpened(person, name)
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

// timeOpened returns how much window time this command has already given a person of a role: a policy may complete the
// quorum of several requests.
func (t *transition) timeOpened(person statement.Person, role statement.RoleName) statement.Seconds {
	total := statement.Seconds(0)
	for _, e := range t.events {
		if opened, is := e.(*event.GrantOpened); is && opened.Grant.Person == person && opened.Grant.Role == role {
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
	key := personRole{g.Person, g.Role}
	after := &usage{Person: g.Person, Role: g.Role}
	if before := s.usage[key]; before != nil {
		after.Windows = slices.DeleteFunc(slices.Clone(before.Windows),
			func(one usedWindow) bool { return one.over(s.now) })
	}
	after.Windows = append(after.Windows, usedWindow{g.ID, g.From, g.Until})
	s.putUsage(after)
}

// cutUsage gives back what a grant that ended early did not use.
func (s *State) cutUsage(g *broker.Grant) {
	if g == nil || s.usage[personRole{g.Person, g.Role}] == nil {
		return
	}
	before := s.usage[personRole{g.Person, g.Role}]
	after := &usage{Person: g.Person, Role: g.Role, Windows: slices.Clone(before.Windows)}
	for i, one := range after.Windows {
		if one.Grant == g.ID {
			after.Windows[i].Until = max(one.From, min(one.Until, s.now))
		}
	}
	s.putUsage(after)
}

// putUsage stores a usage. Nobody changes it from now on.
func (s *State) putUsage(u *usage) {
	u.sum = digestOf(u)
	s.usage[personRole{u.Person, u.Role}] = u
}

func compareUsage(a, b *usage) int {
	return cmp.Or(cmp.Compare(a.Person, b.Person), cmp.Compare(a.Role, b.Role))
}
