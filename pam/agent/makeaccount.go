package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/policy"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/system"
)

// mayMakeAccount reports whether a grant lets the host create, rename or repair its holder's account now.
func (a *Agent) mayMakeAccount(g broker.Grant) bool {
	return a.config.OwnAccounts != nil && g.OwnAccount == policy.OwnAccountCreate && a.IsEnforcing() && a.clock.Now() < g.Until
}

// makeAccount creates, renames or repairs the account of the user who holds a grant. Only the checkClaims goroutine
// calls it, so no other grant can be assigned the account name meanwhile.
func (a *Agent) makeAccount(ctx context.Context, chain policy.Chain, g broker.Grant, others func() *otherAccounts) error {
	order := accounts.OrderFor(chain, g)
	if g.SignIn.ProvidersWord() {
		if err := cmp.Or(others().checkName(string(g.Account)), others().err); err != nil {
			return err
		}
		for _, account := range others().found {
			order.Reserved = append(order.Reserved, account.UID)
		}
	}
	if err := a.checkNameIsUnused(g); err != nil {
		return err
	}
	defer a.dropOldNames(ctx, g) // needed even if Make fails, because it may already have renamed the account
	return a.config.OwnAccounts.Make(ctx, order)
}

// checkNameIsUnused refuses an account name that another SSO user's grant still uses. That grant must first end and be
// removed from this host. Otherwise its sudo rules and groups would apply to the next account with that name.
func (a *Agent) checkNameIsUnused(g broker.Grant) error {
	for _, stem := range a.ledger.Stems() {
		held, _ := a.ledger.Lookup(stem)
		other := cmp.Or(held.Claim, &held.Grant)
		hasName := other.Account.Folded() == g.Account.Folded() && other.SignIn.ProvidersWord() && !other.SignIn.SameSubject(g.SignIn)
		switch {
		case held.Refused != nil: // this grant does not verify, so its account name is unknown and could be the same
			if a.mayBeSetUp(stem) {
				return fmt.Errorf("grant %s must first be removed from this host: try again in a moment", held.ID)
			}
		case hasName && (!held.IsOver(a.clock.Now()) || a.mayBeSetUp(stem)):
			return fmt.Errorf("grant %s of a different user also has the account name %s: wait until it ends, or have "+
				"it revoked", other.ID, other.Account)
		}
	}
	return nil
}

// mayBeSetUp reports whether any part of a grant may be set up on this host. It only has to check for the grant's
// windowFile in /run, because that is created before everything else and removed last.
func (a *Agent) mayBeSetUp(stem broker.Stem) bool {
	return !filecheck.IsMissing(a.windowFilePath(stem))
}

// dropOldNames is called after a user's account may have been renamed. If the user's other grants still have the old
// account name, it clears that name, which makes the agent remove their sudo rules. Those leftover rules would
// otherwise make checkRulesUsed refuse sudo from the renamed account.
func (a *Agent) dropOldNames(ctx context.Context, g broker.Grant) {
	for _, other := range a.ledger.Claims() {
		if other.Account == "" || other.Account == g.Account || !other.SignIn.SameSubject(g.SignIn) {
			continue
		}
		if _, err := system.Getent(a.config.Names.Getent).Account(ctx, other.Account); errors.Is(err, system.ErrNoAccount) {
			a.ledger.SetAccount(other.Stem, other.Claim.Account, "")
		}
	}
}
