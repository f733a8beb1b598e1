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
	"pim-ssh/broker/text"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

// verdict is the decision on a question, with its reasons. The zero verdict denies.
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

func deny(why error, hint string) verdict {
	if s := ledger.StaleError(""); errors.As(why, &s) {
		hint = ledger.StaleHint
	} else if errors.Is(why, errCannotRecord) {
		hint = "pim-ssh host list, and tell an operator"
	} else if errors.Is(why, ledger.ErrCopy) {
		hint = "log in to the original machine, and tell an operator"
	}
	return verdict{why: why, hint: hint}
}

// under names the grant in a refusal, whose report then names the holder.
func (r verdict) under(grant broker.Stem) verdict {
	r.grant = grant
	return r
}

// DoctorRemoteHost is the remote host in doctor's own account question. No host can have this name. The question is
// refused like any other, and the refusal is not reported.
const DoctorRemoteHost = "pim-hostd doctor"

// answer decides one question. It returns the verdict as well, for what remains to be done once the answer is given. It
// never fails: it denies what it cannot decide.
func (a *Agent) answer(ctx context.Context, q wire.Question, p *system.Peer) (wire.Answer, verdict) {
	if _, asked := q.(*wire.Status); asked && a.status != nil {
		return wire.Answer{Text: a.status()}, verdict{}
	}
	if account, is := q.(*wire.Account); is && account.RHost == DoctorRemoteHost {
		return wire.Answer{}, verdict{}
	}
	a.expectStart()
	var r verdict
	switch q := q.(type) {
	case *wire.Principals:
		return a.answerPrincipals(ctx, q, p), r
	case *wire.Account:
		switch q.Service {
		case "sshd":
			r = a.judgeLogin(ctx, statement.Account(q.User))
		case "sudo", "sudo-i":
			r = a.startSudo(ctx, q, p)
		default:
			r = a.refuseService(q.Service, statement.Account(q.User))
		}
		return a.toAnswer(q.Service, q.User, p, r), r
	case *wire.Open:
		switch q.Service {
		case "sshd":
			r = a.openLogin(ctx, q, p)
		case "sudo", "sudo-i":
			r = a.openSudo(ctx, q, p)
		default:
			r = deny(fmt.Errorf("%s cannot start a session under a grant", q.Service), "sudo")
		}
		return a.toAnswer(q.Service, q.User, p, r), r
	default:
		return wire.Answer{}, r
	}
}

// refuseService refuses a service other than sshd and sudo: what it starts would be in no grant's unit.
func (a *Agent) refuseService(service string, account statement.Account) verdict {
	host, doc := a.ledger.Host().Name, a.Policy()
	switch {
	case a.isPersonal(account):
		return deny(fmt.Errorf("%s cannot be used as %q while a grant adds that account to a Unix group: only ssh "+
			"and sudo can", service, account),
			"ssh "+text.ShellWord(fmt.Sprintf("%s@%s", account, host)))
	case service == "login" && account == "root" && doc.Console == policy.ConsoleRefuses && doc.Breakglass != nil:
		return deny(errors.New("the policy does not allow root to log in at this machine's console"),
			fmt.Sprintf("break-glass, with the custodians' keys: ssh %s@%s", policy.BreakglassAccount, host))
	default:
		return deny(fmt.Errorf("%s cannot be used to become %q: that account requires a grant, and grants work only "+
			"with ssh and sudo", service, account),
			a.suggestCommand(account, ""))
	}
}

// toAnswer turns a verdict into an answer for PAM. A host that only observes refuses nothing, and logs what it would
// refuse.
func (a *Agent) toAnswer(service, user string, p *system.Peer, r verdict) wire.Answer {
	if r.allow {
		answer := wire.Answer{Allow: true, Seconds: uint32(max(0, r.left/time.Second)), Record: recorderOf(r.started)}
		if r.runAs != "" && r.started.Stem != "" {
			answer.Session, answer.RunAs = r.started.CgroupPath(), r.runAs
		}
		return answer
	}
	account, invalid := statement.ParseAccount(user) // a name outside the grammar is in the text only, quoted
	log := a.log.With("service", service, "account", user, "pid", p.PID, "uid", p.RealUID, "why", r.why)
	if !a.IsEnforcing() {
		// An enforcing host asks about no other login.
		if service != "sshd" || invalid != nil || a.isGrantOnly(account) {
			log.Info("would refuse, but this host is in observe mode")
		}
		return wire.Answer{Allow: true}
	}
	log.Warn("refused", "hint", r.hint)
	a.observer.Refused(service, account, r.grant, r.why.Error())
	return wire.Answer{Text: refusalText(r)}
}

// maxText keeps an answer well below wire.MaxAnswer.
const maxText = 600

// refusalText is one line: why not, and what to type next. `pim-ssh sudo` of every release splits it at the prefix and
// at "; try: ", so those must not change.
func refusalText(r verdict) string {
	s := "pim-ssh: " + r.why.Error()
	if r.hint != "" {
		s += "; try: " + r.hint
	}
	return text.Shorten(text.Printable(s), maxText)
}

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
	ctx, cancel := context.WithTimeout(ctx, waitsOf(ctx).opening)
	defer cancel()
	a.awaitRound(ctx)
	return ask()
}

// catchUp is for a refusal on a host that may not have heard of a new grant. It reports whether the host has heard
// from a broker just now, in time to judge again.
func (a *Agent) catchUp(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, waitsOf(ctx).broker)
	defer cancel()
	return a.config.Connection.CatchUp(ctx)
}

// waits are how long an answer may wait for something else.
type waits struct {
	opening time.Duration // for the loop to open a grant
	broker  time.Duration // for a broker, before a refusal
}

// waitsKey is the context key of a function that returns a question's waits. A context with a deadline would start a
// timer for each question, and wake a second thread for it, while hardly any answer waits.
type waitsKey struct{}

// maxOpeningWait is the wait of a caller that asks again, as pim-principals does, or that gives up after 0.8 s.
const maxOpeningWait = 500 * time.Millisecond

// waitsFor returns the waits of a question. On a host that enforces, PAM asks once and waits for moduleWait.
func (a *Agent) waitsFor(q wire.Question) waits {
	if _, asksAgain := q.(*wire.Principals); asksAgain || !a.IsEnforcing() {
		return waits{maxOpeningWait, maxOpeningWait}
	}
	return waits{opening: newGrant.Std(), broker: 1300 * time.Millisecond}
}

func waitsOf(ctx context.Context) waits {
	if w, has := ctx.Value(waitsKey{}).(func() waits); has {
		return w()
	}
	return waits{maxOpeningWait, maxOpeningWait}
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
		if person.Account == account {
			return !a.isGrantOnly(account)
		}
	}
	return account != "" && len(a.openGrants.forHolder(account)) > 0 && !a.isGrantOnly(account)
}

// suggestCommand names what to type: a role here that the login's person may ask for, or any role that reaches the
// account.
func (a *Agent) suggestCommand(login, account statement.Account) string {
	s := a.Snapshot()
	if s.Removed != nil {
		return "ask an operator: this machine was removed from the deployment"
	}
	doc := s.Chain.Current()
	ownsLogin := func(p statement.Person) bool { return doc.People[p].Account == login }
	mayBeInDirectory := len(doc.Issuers) > 0 && !doc.AccountIsTaken(login)
	var fitting []string
	for name, role := range doc.Roles {
		if !role.Hosts.Selects(s.Host.Name, s.Host.Labels) || account != "" && !slices.Contains(role.Accounts, account) {
			continue
		}
		if login == "" || role.SudoFrom == login || role.SudoFrom == "" && len(role.Sudo) > 0 &&
			(slices.ContainsFunc(doc.Members(role.Eligible), ownsLogin) || mayBeInDirectory && IsForDirectory(doc, role)) {
			fitting = append(fitting, "pim-ssh request "+string(name)+"@"+string(s.Host.Name))
		}
	}
	if len(fitting) == 0 {
		return "pim-ssh roles"
	}
	return slices.Min(fitting)
}
