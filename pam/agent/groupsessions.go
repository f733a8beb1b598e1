package agent

import (
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/system"
)

// isPersonal reports whether an account is a person's own and no role's here.
func (a *Agent) isPersonal(account statement.Account) bool {
	for _, person := range a.Ledger.Facts().Chain.Current().People {
		if person.Account == account {
			return !a.isGrantOnly(account)
		}
	}
	return false
}

// judgePersonalLogin decides on a login to a person's own account, and returns the grants whose groups the login would
// have: it belongs into their units. The module asks only about accounts that are in a group by a grant, so without
// such a grant the groups are ending, or beginning, at this moment.
func (a *Agent) judgePersonalLogin(account statement.Account) ([]ledger.View, verdict) {
	views := a.groupGrants(account, true)
	s := a.Snapshot()
	command := "ssh " + string(account) + "@" + string(s.Host.Name)
	if len(views) == 0 {
		return nil, deny(fmt.Errorf("the groups of %q by grant change at this moment", account), command)
	}
	r := verdict{allow: true}
	for i, v := range views {
		left, err := a.timeLeft(s, v, "")
		if err != nil {
			return nil, deny(fmt.Errorf("the groups of %q by grant end at this moment: %w", account, err), command)
		}
		if i == 0 || left < r.left {
			r.left, r.grant = left, v.Stem
		}
	}
	return views, r
}

// groupGrants returns the open grants that put an account into groups here; with joined, only those whose membership
// records may exist.
func (a *Agent) groupGrants(account statement.Account, joined bool) []ledger.View {
	gives := func(g broker.Grant) bool { return len(g.Groups) > 0 && g.Account == account }
	return slices.DeleteFunc(a.Ledger.Filter(slices.Values(a.openings.ForAccount(account)), gives),
		func(v ledger.View) bool {
			v.Gate.RLock()
			defer v.Gate.RUnlock()
			return v.Opened == nil || len(v.Opened.Member.Groups) == 0 || joined && !v.Joined
		})
}

// addGroupGrants adds to the grants of a sudo run those that put its caller into groups, because sudo may pass on the
// caller's groups. It refuses a run that would leave, by sudo, the unit of a grant that is not among them.
func (a *Agent) addGroupGrants(live []ledger.View, account statement.Account, p *system.Peer) ([]ledger.View, error) {
	for _, v := range a.groupGrants(account, false) {
		if !slices.ContainsFunc(live, func(have ledger.View) bool { return have.Stem == v.Stem }) {
			live = append(live, v)
		}
	}
	in, name, err := system.GrantOfProcess(p.PID)
	if in == "" || err != nil {
		return live, err
	}
	s, known := a.sessions.ByName(name)
	if !known || s.Stem != in {
		return nil, errors.New("nobody knows this session's grants any more: log in again")
	}
	for _, stem := range s.Grants {
		if live = a.addLoginGrant(live, stem); !a.isAmong(stem, live) {
			return nil, fmt.Errorf("this session belongs to grant %s, which is over: log in again", stem.Grant())
		}
	}
	return live, nil
}

// isAmong reports whether one of the grants is the one named, or extends it.
func (a *Agent) isAmong(stem broker.Stem, views []ledger.View) bool {
	a.Ledger.RLock()
	defer a.Ledger.RUnlock()
	return slices.ContainsFunc(views, func(v ledger.View) bool {
		at := v.Stem
		for at != stem { // an id is a hash over what it extends: there is no way round
			e := a.Ledger.Entries[at]
			if e == nil || e.Grant.Extends == "" {
				return false
			}
			at = e.Grant.Extends.Stem()
		}
		return true
	})
}
