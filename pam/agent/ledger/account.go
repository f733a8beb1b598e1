package ledger

import (
	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// If the policy lists a user, their account name is trusted, because the stewards signed it. Any other user's account
// name comes from an ID token, and could be an alias of a service account such as postgres. So the ledger removes that
// name from the grant until the agent has checked it. It also removes the Unix groups and sudo rules that would apply
// to that account.

// withoutClaimedAccount removes the user's account name from a verified grant, if the agent has to check that name
// before it is used. It keeps an unchanged copy of the grant in g.Claim. The check is needed if the policy does not
// list the user, or if the role creates accounts.
func (g Grant) withoutClaimedAccount(doc *policy.Document) Grant {
	_, listed := doc.People[g.Person]
	needsNoCheck := listed && g.OwnAccount != policy.OwnAccountCreate
	if needsNoCheck || g.Refused != nil {
		return g
	}
	claim := g.Grant
	if claim.Account != "" { // a CI job has no own account
		g.Claim = &claim
	}
	return g.withAccount(claim, "")
}

// withAccount returns g with the user's personal account set to account. It copies the Unix groups and sudo rules from
// claim, the complete copy of the grant.
//
// If account is "", it omits the access that needs a personal account: the groups, and the sudo rules unless they work
// from a shared account.
func (g Grant) withAccount(claim broker.Grant, account statement.Account) Grant {
	g.Account = account
	g.Sudo = claim.Sudo
	g.Groups = claim.Groups
	if account == "" {
		g.Groups = nil
	}
	if g.SudoCaller() == "" {
		g.Sudo = nil
	}
	return g
}

// withAccountOf is for a grant that has just been verified again. It copies the already checked account from the
// grant's previous version, provided that the name to check is unchanged. After a policy revision, the agent checks the
// name again anyway.
func (g Grant) withAccountOf(before Grant) Grant {
	if g.Claim == nil || before.Claim == nil || g.Claim.Account != before.Claim.Account {
		return g
	}
	g.IsClaimChecked = before.IsClaimChecked
	return g.withAccount(*g.Claim, before.Account)
}

// SetAccount stores the result of checking the account name in a grant. The "claimed" argument is the name that was
// checked. The "account" argument is the account on this host that it resolves to, or "" if the user may not use one.
func (l *Ledger) SetAccount(stem broker.Stem, claimed, account statement.Account) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.dossiers[stem]
	if h == nil || h.grant.Claim == nil || h.grant.Claim.Account != claimed {
		return
	}
	h.grant = h.grant.withAccount(*h.grant.Claim, account)
	h.grant.IsClaimChecked = true
	l.changed.Set()
}

// Claims returns the grants in which the agent must check the user's account name (those with Grant.Claim set), sorted
// by expiry. It omits grants that have ended.
func (l *Ledger) Claims() (found []Grant) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, h := range l.dossiers {
		if h.grant.Claim != nil && h.grant.Refused == nil && h.grant.Tombstone == nil {
			found = append(found, h.grant)
		}
	}
	return sortedByEnd(found)
}
