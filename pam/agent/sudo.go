package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

// maxRunAs is the maximum length in bytes of the list of target accounts in an answer to sudo. It keeps the answer
// below wire.MaxAnswer.
const maxRunAs = 600

// caller is the account that runs sudo.
type caller struct {
	account statement.Account
	uid     uint32
	exempt  bool // host.yaml allows the account to use sudo without a grant
}

// sudoCaller identifies who runs sudo. The name from PAM is unverified, so it must match the kernel's real uid.
func (a *Agent) sudoCaller(name string, p *system.Peer) (caller, error) {
	account, err := statement.ParseAccount(name)
	if err != nil {
		return caller{}, err
	}

	uid, err := a.config.Lookup(account)
	switch {
	case err != nil:
		return caller{}, fmt.Errorf("account %s: %w", account, err)
	case uid != p.RealUID:
		return caller{}, fmt.Errorf("account %s has uid %d, but the caller's real uid is %d", account, uid, p.RealUID)
	case uid == 0:
		return caller{}, fmt.Errorf("account %s has uid 0, and grants do not apply to uid 0", account)
	}

	exempt, err := a.isExemptCaller(account, p)
	return caller{account: account, uid: uid, exempt: exempt}, err
}

// sudoGrants returns the grants under which a process may start a sudo run now, sorted by expiry. If there are none, it
// returns the refusal.
func (a *Agent) sudoGrants(ctx context.Context, c caller, p *system.Peer) (live []ledger.Grant, refusal verdict) {
	_ = a.retryWhenOpen(ctx, func() error {
		live, refusal = a.sudoGrantsNow(c.uid, c.account)
		return refusal.why
	})
	if len(live) > 0 {
		live = a.keepCallersGrants(live, p)
		if len(live) == 0 {
			why := fmt.Errorf("sudo from the shared account %s works only in a session of a user whose grant allows it",
				c.account)
			refusal = deny(why, a.suggestCommand(c.account, ""))
		}
	} else if a.grantJustArrived(ctx, c.uid, c.account) {
		refusal = deny(errGrantJustArrived, "")
	}

	if len(live) == 0 {
		if grant, hint, why := a.whyOtherSudoCaller(c.account, p); why != nil {
			refusal = deny(why, hint).under(grant)
		}
		return nil, refusal
	}

	if err := a.checkRulesUsed(live, c, p); err != nil {
		return nil, deny(err, "").under(live[0].Stem)
	}
	return live, verdict{}
}

// sudoGrantsNow returns the account's active sudo grants, without waiting for one that is being set up.
func (a *Agent) sudoGrantsNow(uid uint32, name statement.Account) ([]ledger.Grant, verdict) {
	s := a.Snapshot()
	fits := func(g broker.Grant) bool { return len(g.Sudo) > 0 && hostverify.CheckHost(g, s.Host) == nil }
	indexed := a.ledger.FindAmong(a.openGrants.forSudo(name, uid), fits)
	live, refusal := a.liveSudo(s, indexed, name, uid)
	// The index has only the open grants. Search the whole ledger too, because a grant that is not open may give a
	// better reason for the refusal.
	if len(live) == 0 {
		live, refusal = a.liveSudo(s, a.ledger.Find(fits), name, uid)
	}
	if len(live) == 0 {
		return nil, deny(refusal.why, a.suggestCommand(name, "")).under(refusal.grant)
	}
	return live, verdict{}
}

// liveSudo selects the grants under which the uid may start a sudo run now.
func (a *Agent) liveSudo(s ledger.Snapshot, grants []ledger.Grant, name statement.Account,
	uid uint32) (live []ledger.Grant, refusal verdict) {
	hangs := false // set after a lookup times out, so that we do not wait for the name service again for every remaining grant
	for _, g := range grants {
		if account := g.SudoCaller(); account != name { // a different account name may still have the caller's uid, so look it up
			if hangs {
				continue
			}
			other, err := a.config.Lookup(account)
			if err != nil || other != uid {
				hangs = errors.Is(err, system.ErrNameServiceHangs)
				continue
			}
		}

		_, err := a.timeLeft(s, g.Grant, finding.Sudo)
		if err != nil {
			if !errors.Is(refusal.why, errNotOpen) { // retryWhenOpen must see errNotOpen, so no other reason replaces it
				refusal = verdict{why: err}
				// Name the grant in the refusal only for a personal account. In a shared account, the grant may belong
				// to another user than the caller.
				if g.SudoFrom == "" {
					refusal.grant = g.Stem
				}
			}
			continue
		}
		live = append(live, g)
	}

	if len(live) == 0 && refusal.why == nil {
		refusal.why = fmt.Errorf("%s has no active grant that allows sudo on %s", name, s.Host.Name)
	}
	return live, refusal
}

// mayRunAs reports whether one of the grants runs commands as an account, and no finding blocks that.
func (a *Agent) mayRunAs(grants []ledger.Grant, account statement.Account) bool {
	if _, err := statement.ParseAccount(string(account)); err != nil { // a report could not contain an invalid account name
		return false
	}
	findings := a.Snapshot().Findings
	runsAs := func(rule policy.SudoRule) bool { return policy.RunsAs(rule, account) }
	return slices.ContainsFunc(grants, func(g ledger.Grant) bool {
		return slices.ContainsFunc(g.Sudo, runsAs) && findings.WhyAccountWithheld(account, g.Grant) == nil
	})
}

// runAs returns a space-separated list of target accounts that the grants allow sudo to use. It considers only the
// accounts that their sudo rules name, and "typed", the account on sudo's command line.
func (a *Agent) runAs(grants []ledger.Grant, typed statement.Account) string {
	accounts := []statement.Account{typed}
	for _, g := range grants {
		for _, rule := range g.Sudo {
			accounts = append(accounts, rule.As)
		}
	}
	slices.Sort(accounts)
	isRefused := func(account statement.Account) bool { return !a.mayRunAs(grants, account) }
	return text.Join(slices.DeleteFunc(slices.Compact(accounts), isRefused), " ")
}

// ownersOfRun picks, from the caller's active grants (live), those that allow this sudo command.
//
// In two cases it returns all of them instead. One is that no grant allows the command. The other is that the choice
// would leave out a grant that the caller's login depends on, because the command must not outlive that grant.
func (a *Agent) ownersOfRun(live []ledger.Grant, run sudoers.Run, p *system.Peer) []ledger.Grant {
	owners := grantsThatAllow(live, run.MayMatch)
	if len(owners) == len(live) || !a.mayRunAs(owners, run.As) {
		return live
	}
	if _, err := a.addGroupGrants(slices.Clip(owners), live[0].SudoCaller(), p); err != nil {
		return live
	}
	return owners
}

// ownerFirst sorts the grants of a sudo run, to choose which of them is named in reports and recordings. First come
// grants that allow any command as the run's target account, then grants of full root, and then grants with a rule that
// may match this command. Whatever the order, the run ends as soon as any of the grants ends.
//
// Only full root allows sudo -g, so it comes first if the command line may have that option.
func ownerFirst(grants []ledger.Grant, run sudoers.Run, cmdline string) []ledger.Grant {
	rank := func(g ledger.Grant) int {
		commands := run.MayMatch(g.Sudo)
		switch {
		case slices.ContainsFunc(g.Sudo, policy.IsFullRoot):
			return 1
		case slices.Contains(commands, policy.All) && !sudoers.MayChooseGroup(cmdline):
			return 0
		case slices.Contains(commands, policy.All):
			return 2
		case len(commands) > 0:
			return 3
		}
		return 4
	}
	return slices.SortedStableFunc(slices.Values(grants), func(x, y ledger.Grant) int { return rank(x) - rank(y) })
}

// grantsThatAllow chooses the grants that a sudo run depends on. The run ends when any of them ends.
//
// PAM cannot see which sudo rule matched, so the mayMatch callback lists the commands in a grant's rules that could
// have. If a single grant allows all the possible matches, only that grant is returned; if several do, the one that
// ends last. Otherwise the result is every grant that has a possible match.
func grantsThatAllow(live []ledger.Grant, mayMatch func([]policy.SudoRule) []policy.Command) []ledger.Grant {
	var owners []ledger.Grant
	var all []policy.Command
	for _, g := range live {
		if commands := mayMatch(g.Sudo); len(commands) > 0 {
			owners = append(owners, g)
			all = append(all, commands...)
		}
	}

	var last []ledger.Grant
	for _, g := range owners {
		own := mayMatch(g.Sudo)
		lacks := func(c policy.Command) bool { return !slices.Contains(own, c) && !slices.Contains(own, policy.All) }
		allowsAll := !slices.ContainsFunc(all, lacks)
		endsLater := last == nil || g.Until > last[0].Until
		if allowsAll && endsLater {
			last = []ledger.Grant{g}
		}
	}

	if last != nil {
		return last
	}
	return owners
}

// addGroupGrants returns the grants of a sudo run (live), plus two further kinds of grant that the run must not
// outlive. The first are grants that gave the caller Unix groups, because sudo may pass those groups on. The second are
// the grants of the session from which sudo was run; if one of those has ended, it returns an error.
func (a *Agent) addGroupGrants(live []ledger.Grant, account statement.Account, p *system.Peer) ([]ledger.Grant, error) {
	for _, g := range a.groupGrants(account, false) {
		if !slices.ContainsFunc(live, func(have ledger.Grant) bool { return have.Stem == g.Stem }) {
			live = append(live, g)
		}
	}

	unit, name, err := system.GrantOfProcess(p.PID)
	if unit == "" || err != nil {
		return live, err
	}
	s, known := a.sessions.byName(name)
	if !known || s.Stem != unit {
		return nil, errors.New("the agent does not know which grants this session belongs to: log in again")
	}

	for _, stem := range s.Grants {
		live = a.addLoginGrant(live, stem)
		if !a.isAmong(stem, live...) {
			return nil, fmt.Errorf("this session belongs to grant %s, which has ended: log in again", stem.Grant())
		}
	}
	return live, nil
}

// isAmong reports whether the list contains the grant with the given stem, or a direct or indirect extension of it. It
// verifies each link with IsExtensionOf, because a request can name any grant as the one that it extends.
func (a *Agent) isAmong(stem broker.Stem, grants ...ledger.Grant) bool {
	return slices.ContainsFunc(grants, func(g ledger.Grant) bool {
		for g.Stem != stem { // each step goes back to a grant that ends earlier, so this loop terminates
			earlier, _ := a.ledger.Lookup(g.Extends.Stem()) // if the grant is unknown, IsExtensionOf returns false
			if !g.IsExtensionOf(earlier.Grant, a.ledger.Host()) {
				return false
			}
			g = earlier
		}
		return true
	})
}
