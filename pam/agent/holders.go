package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/system"
)

// If an SSO user is not listed in the policy, their account name comes from the identity provider. We call that name a
// claim. This file checks that a claim does not name a reserved account, such as one that belongs to a role or a listed
// user. Until the check passes, the grant gives only the access that does not need the user's own account.
//
// The check compares uids, because a directory service may map many spellings of a name to one uid. It runs outside the
// agent's loop, because a directory service can hang.

const (
	// claimPatience is how long the agent delays opening a new grant while the user's account name is being checked.
	// After that, it opens the grant without the account, and has to set it up again when the check finishes.
	claimPatience = 300 * time.Millisecond
	// How long to wait before checking a user's account name again, after it was refused or accepted. A new policy
	// revision triggers a check at once.
	refusedClaimPause  = 20 * time.Second
	acceptedClaimPause = 10 * time.Minute
)

// errAccountTaken means that the user may not use the account that the identity provider named. Every such refusal
// wraps it. Any other error means that the name could not be checked.
var errAccountTaken = errors.New("the identity provider must supply the user's own account name")

// claimCheck is the result of the last check of whether a user may use the account name in their grant.
type claimCheck struct {
	revision uint64
	account  statement.Account // the account on this host that the claimed name resolved to; "" if none
	nextAt   time.Duration     // boottime of the next check
	reported string            // the error that was last reported
}

// needsAccount reports whether a grant uses the user's personal account: for sudo rules, Unix groups or logins.
func needsAccount(g broker.Grant) bool {
	return (len(g.Sudo) > 0 && g.SudoFrom == "") || len(g.Groups) > 0 || g.OwnAccount != policy.OwnAccountNone
}

// untilClaimIsChecked returns how much longer to wait for the check of the user's account name. After that, the grant
// is opened without the access that needs the account.
//
// The wait is longer if the account is already in the grant's Unix groups, as after a restart of the agent. Giving up
// would then remove the account from those groups, and so kill the user's sessions.
func (w *window) untilClaimIsChecked(now time.Duration, g ledger.Grant) time.Duration {
	if g.Claim == nil || g.IsClaimChecked || !needsAccount(*g.Claim) {
		return 0
	}
	if w.claimSeenAt == 0 {
		w.claimSeenAt = now
	}
	if len(w.membership.Groups) > 0 {
		return w.claimSeenAt + system.NameServiceTimeout - now
	}
	return w.claimSeenAt + claimPatience - now
}

// checkClaims checks whether users may use the account names in their grants. It runs until ctx ends, and the agent's
// loop wakes it at the start of a round.
func (a *Agent) checkClaims(ctx context.Context) {
	checks := map[broker.Stem]claimCheck{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.claimsDue:
			checks = a.checkDueClaims(ctx, checks)
		}
	}
}

// checkDueClaims checks the users' account names in all grants that have not ended, except where the previous result is
// still fresh. It takes the previous results, and returns the new results by grant.
func (a *Agent) checkDueClaims(ctx context.Context, before map[broker.Stem]claimCheck) map[broker.Stem]claimCheck {
	s := a.Snapshot()
	checks := map[broker.Stem]claimCheck{}
	others := sync.OnceValue(func() *otherAccounts { return a.otherAccounts(ctx, s.Chain.Current()) })
	var unfinished []broker.Grant

	for _, g := range a.ledger.Claims() {
		current, _ := a.ledger.Lookup(g.Stem)
		g.Account = current.Account // use the latest name, because an earlier iteration may have renamed the account
		last := before[g.Stem]
		checks[g.Stem] = last
		isFresh := g.IsClaimChecked && last.account == g.Account && last.revision == s.Chain.Ref().Revision && s.Boot < last.nextAt
		if isFresh || !needsAccount(*g.Claim) || hostverify.CheckHost(g.Grant, s.Host) != nil || g.From > s.Now().Add(broker.MaxAhead) {
			continue
		}

		account, err := a.resolveOwn(ctx, s.Chain, *g.Claim, others)
		if ctx.Err() != nil {
			break
		}

		check := claimCheck{revision: s.Chain.Ref().Revision, nextAt: a.clock.Boot() + acceptedClaimPause}
		if err != nil {
			check.nextAt = a.clock.Boot() + refusedClaimPause
			check.reported = err.Error()
			if !errors.Is(err, errAccountTaken) {
				account = g.Account // an open grant keeps its account while the directory service is down
			}
		}
		if account == "" && check.reported != last.reported {
			a.reportUnusableAccount(*g.Claim, err)
		}
		if err == nil && a.mayMakeAccount(*g.Claim) && a.config.OwnAccounts.NeedsRepair(account) {
			unfinished = append(unfinished, *g.Claim)
		}

		check.account = account
		checks[g.Stem] = check
		a.ledger.SetAccount(g.Stem, g.Claim.Account, account)
	}

	for _, g := range unfinished { // repair accounts last, so that a slow or failing repair locks nobody out
		if err := a.makeAccount(ctx, s.Chain, g, others); err != nil {
			a.log.Error("cannot repair an account; trying again", "account", g.Account, "error", err)
			check := checks[g.Stem]
			check.nextAt = a.clock.Boot() + refusedClaimPause
			checks[g.Stem] = check
		}
	}
	return checks
}

// otherAccounts are the reserved accounts. An account name from an identity provider must not resolve to any of them.
type otherAccounts struct {
	whose map[statement.Account]string // why each account named in the policy or host.yaml is reserved
	found system.Passwd                // the reserved accounts that exist on this host
	err   error                        // set if looking up these accounts in the name service failed
}

func (a *Agent) otherAccounts(ctx context.Context, doc *policy.Document) *otherAccounts {
	whose := map[statement.Account]string{policy.BreakglassAccount: "reserved for break-glass"}
	for _, account := range a.config.Exempt() {
		whose[account] = "exempt in host.yaml"
	}
	if a.config.ExemptKeys != nil {
		for _, key := range a.config.ExemptKeys() {
			whose[key.Account] = "exempt in host.yaml"
		}
	}

	if doc.ListedKeysOnly != nil {
		for _, account := range doc.ListedKeysOnly.Except {
			whose[account] = "an exception to listed_keys_only"
		}
	}
	for _, person := range doc.People {
		whose[person.Account] = "assigned to a user in the policy"
	}
	for _, role := range doc.Roles {
		for _, account := range role.GrantOnlyAccounts() {
			whose[account] = "used by a role"
		}
	}
	delete(whose, "")

	found, err := system.Getent(a.config.Names.Getent).Accounts(ctx, lists.SortedKeys(whose))
	return &otherAccounts{whose, found, err}
}

// resolveClaim resolves an account name from an identity provider to an account on this host. It returns the name by
// which sudo knows that account.
func (a *Agent) resolveClaim(ctx context.Context, claimed statement.Account, others *otherAccounts) (statement.Account, error) {
	if _, err := statement.ParseAccount(string(claimed)); err != nil {
		return "", fmt.Errorf("%w; %w", err, errAccountTaken)
	}
	if err := others.checkName(string(claimed)); err != nil {
		return "", err
	}
	if others.err != nil {
		return "", others.err
	}

	found, err := system.Getent(a.config.Names.Getent).Account(ctx, claimed)
	if err != nil {
		return "", err
	}

	if err := others.checkName(found.Name); err != nil {
		return "", err
	}
	if found.IsSystem() {
		return "", fmt.Errorf("it is the system account %s (uid %d, shell %s); %w", found.Name, found.UID, found.Shell, errAccountTaken)
	}
	if slices.ContainsFunc(others.found, func(other system.Account) bool { return other.UID == found.UID }) {
		return "", fmt.Errorf("it shares uid %d with an account that the policy or host.yaml names; %w", found.UID, errAccountTaken)
	}

	account, err := statement.ParseAccount(found.Name)
	if err != nil {
		return "", fmt.Errorf("%w; %w", err, errAccountTaken)
	}
	return account, nil
}

// checkName refuses the name of a reserved account, ignoring case, even if that account does not exist on this host
// yet.
func (o *otherAccounts) checkName(name string) error {
	for _, account := range lists.SortedKeys(o.whose) {
		if strings.EqualFold(name, string(account)) {
			return fmt.Errorf("the account %s is %s; %w", account, o.whose[account], errAccountTaken)
		}
	}
	return nil
}
