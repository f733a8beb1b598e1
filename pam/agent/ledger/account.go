package ledger

import (
	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Stewards sign the account of a listed person. That of anybody else is a claim in a token, and may be another spelling
// of postgres. So such a grant has no account here, and nothing that goes to one, until the agent has checked the claim.

// withoutClaimedAccount takes from a proved grant the account that no steward has signed, or that may have to be made.
func (g Grant) withoutClaimedAccount(doc *policy.Document) Grant {
	if _, listed := doc.People[g.Person]; listed && g.OwnAccount != policy.OwnAccountCreate || g.Refused != nil {
		return g
	}
	claim := g.Grant
	if claim.Account != "" { // a machine has none
		g.Claim = &claim
	}
	return g.withAccount(claim, "")
}

func (g Grant) withAccount(claim broker.Grant, account statement.Account) Grant {
	g.Account, g.Sudo, g.Groups = account, claim.Sudo, claim.Groups
	if account == "" {
		g.Groups = nil
	}
	if g.SudoCaller() == "" {
		g.Sudo = nil
	}
	return g
}

// withAccountOf keeps the outcome of the check when a dossier is proved again. The agent checks again after a revision.
func (g Grant) withAccountOf(before Grant) Grant {
	if g.Claim == nil || before.Claim == nil || g.Claim.Account != before.Claim.Account {
		return g
	}
	g.IsClaimChecked = before.IsClaimChecked
	return g.withAccount(*g.Claim, before.Account)
}

// SetAccount says which account of this host a grant's claim leads to; "" if it leads to none that the holder may have.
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

// Claims returns the grants that have not ended and whose holder's account is a claim, those that end first in front.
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
