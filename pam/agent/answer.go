package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/system"
)

// verdict is the decision on a question, with its reasons. The zero verdict denies, and only allow.go makes one that
// allows.
type verdict struct {
	allow bool
	left  time.Duration // of the window, on an allowance under a grant
	grant broker.Stem   // the grant that allows it, or that a refused caller is known to hold
	// the session that the asking process was put into; its Stem is empty when it was put nowhere
	started     system.Session
	runAs       string // beside started, under account: what its grants run commands as
	afterAnswer func() // what is left to do once the answer is given; may be nil
	why         error  // for the journal, on a denial
	hint        string // for the person, on a denial: the next thing to type
}

func deny(why error, hint string) verdict { return verdict{why: why, hint: hintFor(why, hint)} }

// under names the grant in a refusal, whose report then names the holder.
func (r verdict) under(grant broker.Stem) verdict {
	r.grant = grant
	return r
}

// DoctorRemoteHost is the remote host in doctor's own account question. No host can have this name. The question is
// refused like any other, and the refusal is not reported.
const DoctorRemoteHost = "pim-hostd doctor"

// timeLeft returns how long what starts now under a part of a grant may last, or why nothing may start. Every login and
// every sudo run passes here.
func (a *Agent) timeLeft(s ledger.Snapshot, g broker.Grant, part finding.Part) (time.Duration, error) {
	if err := a.mayStart(s, part, g); err != nil {
		return 0, err
	}
	open, _ := a.windows.state(g.Stem)
	if open == nil || part == finding.Sudo && open.rulesHidden {
		return 0, fmt.Errorf("grant %s: %w", g.ID, errNotOpen)
	}
	if s.Remaining(open.end) <= 0 {
		return 0, fmt.Errorf("grant %s has expired", g.ID)
	}
	return s.Remaining(open.sessionsEnd), nil
}

// mayStart returns why the ledger lets nothing start under a part of a grant.
func (a *Agent) mayStart(s ledger.Snapshot, part finding.Part, g broker.Grant) error {
	if err := s.MayStartPart(part, g); err != nil {
		return err
	}
	return a.ledger.CheckSigners(g.Stem)
}

var errNotOpen = errors.New("this host is still setting up the grant: try again in a moment")

// retryWhenOpen calls ask, and calls it once more after the loop's next round when a grant is just being opened:
// somebody approved at this moment, or this agent has just started.
func (a *Agent) retryWhenOpen(ctx context.Context, ask func() error) error {
	err := ask()
	if !errors.Is(err, errNotOpen) {
		return err
	}
	a.awaitOpening(ctx)
	return ask()
}

// isGrantOnly reports whether a role that reaches this host gives the account, so that only a grant opens it.
func (a *Agent) isGrantOnly(account statement.Account) bool {
	host := a.ledger.Host()
	runsAs := func(rule policy.SudoRule) bool { return rule.As == account }
	for _, role := range a.Policy().Roles {
		if role.Hosts.Selects(host.Name, host.Labels) &&
			(slices.Contains(role.Accounts, account) || slices.ContainsFunc(role.Sudo, runsAs)) {
			return true
		}
	}
	return false
}

// isPersonal reports whether an account is a person's own and no role's here. Somebody whom the policy does not list
// has one while their grant is open.
func (a *Agent) isPersonal(account statement.Account) bool {
	for _, person := range a.Policy().People {
		if person.Account == account && account != "" {
			return !a.isGrantOnly(account)
		}
	}
	return account != "" && len(a.openGrants.forHolder(account)) > 0 && !a.isGrantOnly(account)
}
