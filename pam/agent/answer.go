package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/certs"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/sessions"
	"pim-ssh/pam/system"
	"pim-ssh/pam/wire"
)

// verdict is the decision on a question, with its reasons. The zero verdict denies.
type verdict struct {
	allow bool
	left  time.Duration // of the window, on an allowance under a grant
	grant broker.Stem   // the grant that allows it, if any
	// the session that the asking process was put into; its Stem is empty when it was put nowhere
	placed      sessions.Session
	runAs       string // beside placed, under account: what its grants run commands as
	afterAnswer func() // what is left to do once the answer is given; may be nil
	why         error  // for the journal, on a denial
	hint        string // for the person, on a denial: the next thing to type
}

func deny(why error, hint string) verdict {
	if s := ledger.StaleError(""); errors.As(why, &s) {
		hint = ledger.StaleHint
	} else if errors.Is(why, ledger.ErrCopy) {
		hint = "the original, and tell an operator"
	}
	return verdict{why: why, hint: hint}
}

// A question waits for a grant that is just being opened: until answerReserve before its exchange ends, or for
// maxOpeningWait where the exchange has no end.
const (
	answerReserve  = 200 * time.Millisecond
	maxOpeningWait = 500 * time.Millisecond
)

// answer decides one question. It returns the verdict as well, for what remains to be done once the answer is given. It
// never fails: it denies what it cannot decide.
func (a *Agent) answer(ctx context.Context, q wire.Question, p *system.Peer) (wire.Answer, verdict) {
	if _, asked := q.(*wire.Status); asked && a.status != nil {
		return wire.Answer{Text: a.status()}, verdict{}
	}
	a.expectStart()
	switch q := q.(type) {
	case *wire.Account:
		if q.RHost == DoctorRemoteHost {
			return wire.Answer{}, verdict{}
		}
		r := a.judgeAccount(ctx, q, p)
		return a.toAnswer(q.Service, q.User, p, r), r
	case *wire.Open:
		r := a.openSession(ctx, q, p)
		return a.toAnswer(q.Service, q.User, p, r), r
	case *wire.Principals:
		return a.answerPrincipals(ctx, q, p), verdict{}
	default:
		return wire.Answer{}, verdict{}
	}
}

// toAnswer turns a verdict into an answer for PAM. A host that only observes refuses nothing, and logs what it would
// refuse.
func (a *Agent) toAnswer(service, user string, p *system.Peer, r verdict) wire.Answer {
	if r.allow {
		answer := wire.Answer{Allow: true, Seconds: uint32(max(0, r.left/time.Second))}
		if r.runAs != "" && r.placed.Stem != "" {
			answer.Session, answer.RunAs = r.placed.CgroupPath(), r.runAs
		}
		return answer
	}
	account, invalid := statement.ParseAccount(user) // a name outside the grammar is in the text only, quoted
	log := a.Log.With("service", service, "account", user, "pid", p.PID, "uid", p.RealUID, "why", r.why)
	if !a.IsEnforcing() {
		// an enforcing host asks about no other login
		if service != "sshd" || invalid != nil || a.isGrantOnly(account) {
			log.Info("would refuse: this host only observes")
		}
		return wire.Answer{Allow: true}
	}
	log.Warn("refused", "hint", r.hint)
	a.Reports.Refused(service, account, r.grant, r.why.Error())
	return wire.Answer{Text: refusalText(r)}
}

// maxText keeps an answer well below wire.MaxAnswer.
const maxText = 600

// refusalText is one line: why not, and what to type next.
func refusalText(r verdict) string {
	s := "pim-ssh: " + r.why.Error()
	if r.hint != "" {
		s += "; try: " + r.hint
	}
	return text.Shorten(text.Printable(s), maxText)
}

// IsEnforcing looks at the disk each time, by the same rule as the C module: this host only observes when the state
// directory is plainly absent, and not when it cannot be read.
func (a *Agent) IsEnforcing() bool {
	_, err := os.Lstat(a.EnforcingDir)
	return !errors.Is(err, fs.ErrNotExist)
}

// DoctorRemoteHost is the remote host in doctor's own account question. No host can have this name. The question is
// refused like any other, and the refusal is not reported.
const DoctorRemoteHost = "pim-hostd doctor"

// judgeAccount decides PAM's account phase: may this login or sudo run go on at all?
func (a *Agent) judgeAccount(ctx context.Context, q *wire.Account, p *system.Peer) verdict {
	switch q.Service {
	case "sudo", "sudo-i":
		return a.startSudo(ctx, q, p)
	case "sshd":
		return a.judgeLogin(ctx, statement.Account(q.User))
	default:
		if account := statement.Account(q.User); a.isPersonal(account) {
			return deny(fmt.Errorf("%s starts nothing as %q while it is in a Unix group by grant: only what ssh and sudo start ends with it", q.Service, q.User),
				"ssh "+string(account)+"@"+string(a.Host().Name))
		}
		if doc := a.Ledger.Facts().Chain.Current(); q.Service == "login" && q.User == "root" &&
			doc.Console == policy.ConsoleRefuses && doc.Breakglass != nil {
			return deny(errors.New("the policy refuses root at this machine's console"),
				fmt.Sprintf("with the custodians: ssh %s@%s", policy.BreakglassAccount, a.Host().Name))
		}
		return deny(fmt.Errorf("%s cannot enter the governed account %q: roles work through ssh and sudo", q.Service,
			q.User),
			a.suggestCommand(statement.Account(q.User), ""))
	}
}

// caller is who runs sudo.
type caller struct {
	uid    uint32
	exempt bool // by host.yaml, for named commands
}

// caller names who runs sudo: the kernel's real uid, which must be the uid of the name PAM was given.
func (a *Agent) caller(name string, p *system.Peer) (caller, error) {
	account, err := statement.ParseAccount(name)
	if err != nil {
		return caller{}, err
	}
	uid, err := a.Lookup(account)
	switch {
	case err != nil:
		return caller{}, fmt.Errorf("account %s: %w", account, err)
	case uid != p.RealUID:
		return caller{}, fmt.Errorf("account %s has uid %d, but the caller's real uid is %d", account, uid, p.RealUID)
	case uid == 0:
		return caller{}, fmt.Errorf("account %s is uid 0, which holds no grants", account)
	}
	// An account of a person or a role is never exempt, also when host.yaml exempted it before the policy named it:
	// what grants start from it would be in no unit.
	exempt := slices.Contains(a.Exempt(), account) && !a.isPersonal(account) && !a.isGrantOnly(account)
	return caller{uid: uid, exempt: exempt}, nil
}

// sudoGrants returns the grants under which a process of the uid may start a sudo run now, those that lapse first in
// front; when there is none, the verdict says why not.
func (a *Agent) sudoGrants(ctx context.Context, uid uint32, name statement.Account,
	p *system.Peer) (live []ledger.View, r verdict) {
	_ = a.retryWhenOpen(ctx, func() error {
		live, r = a.sudoGrantsNow(uid, name)
		return r.why
	})
	if r.allow {
		live, r = a.keepCallersGrants(live, r, name, p)
	} else {
		r = a.catchUpForSudo(ctx, r, uid, name)
	}
	if !r.allow {
		r = a.explainSudoCaller(r, name, p)
	}
	return live, r
}

func (a *Agent) sudoGrantsNow(uid uint32, name statement.Account) ([]ledger.View, verdict) {
	s := a.Snapshot()
	live, left, why := a.liveSudo(s, slices.Values(a.openings.ForSudo(name, uid)), name, uid)
	if len(live) == 0 { // only grants that are not open can say why not
		live, left, why = a.liveSudo(s, a.Ledger.All(), name, uid)
	}
	if len(live) == 0 {
		return nil, deny(why, a.suggestCommand(name, ""))
	}
	return live, verdict{allow: true, left: left, grant: live[0].Stem}
}

// liveSudo picks those of some entries under which the uid may start a sudo run now, and how long what starts now may
// last.
func (a *Agent) liveSudo(s ledger.Snapshot, of iter.Seq[*ledger.Entry], name statement.Account,
	uid uint32) (live []ledger.View, left time.Duration, why error) {
	for _, v := range a.Ledger.Filter(of, func(g broker.Grant) bool {
		return len(g.Sudo) > 0 && ledger.NotForHost(g, s.Host) == nil
	}) {
		if own, err := a.uidOf(v.SudoCaller(), name, uid); err != nil || own != uid {
			continue
		}
		remaining, err := a.timeLeft(s, v, finding.Sudo)
		if err != nil {
			if !errors.Is(why, errNotOpen) { // retryWhenOpen waits for it, whatever other reasons there are
				why = err
			}
			continue
		}
		if len(live) == 0 || remaining < left {
			left = remaining
		}
		live = append(live, v)
	}
	if len(live) == 0 && why == nil {
		why = fmt.Errorf("%s holds no live grant with sudo on %s", name, s.Host.Name)
	}
	return live, left, why
}

// uidOf resolves an account. It makes no look-up for the account whose uid is known already.
func (a *Agent) uidOf(account, known statement.Account, uid uint32) (uint32, error) {
	if account == known {
		return uid, nil
	}
	return a.Lookup(account)
}

// timeLeft returns how long what starts now under a part of a grant may last, or why nothing may start. It checks
// everything: the rule, this host's freshness and findings, and that the unit, timers and sudo rules are in place.
func (a *Agent) timeLeft(s ledger.Snapshot, v ledger.View, part finding.Part) (time.Duration, error) {
	if err := s.MayStartPart(part, v.Grant); err != nil {
		return 0, err
	}
	if err := a.checkSignersNotBlocked(v); err != nil {
		return 0, err
	}
	v.Gate.RLock()
	defer v.Gate.RUnlock()
	if v.Opened == nil || part == finding.Sudo && v.Opened.RulesHidden {
		return 0, fmt.Errorf("grant %s: %w", v.ID, errNotOpen)
	}
	if s.Remaining(v.Opened.End) <= 0 {
		return 0, fmt.Errorf("grant %s lapsed", v.ID)
	}
	return s.Remaining(v.Opened.Last), nil
}

var errNotOpen = errors.New("its unit, timers and sudo rules are not ready yet: try again in a moment")

// retryWhenOpen calls ask, and calls it once more after the loop's next round when a grant is just being opened:
// somebody approved at this moment, or this agent has just started.
func (a *Agent) retryWhenOpen(ctx context.Context, ask func() error) error {
	err := ask()
	if !errors.Is(err, errNotOpen) {
		return err
	}
	ctx, cancel := untilAnswerIsDue(ctx)
	defer cancel()
	a.awaitRound(ctx)
	return ask()
}

// untilAnswerIsDue returns a context that ends when a question can wait no longer.
func untilAnswerIsDue(ctx context.Context) (context.Context, context.CancelFunc) {
	until := time.Now().Add(maxOpeningWait)
	if end, bounded := ctx.Value(exchangeEnd{}).(time.Time); bounded {
		until = end.Add(-answerReserve)
	}
	return context.WithDeadline(ctx, until)
}

// judgeLogin allows sshd to go on when anybody holds a live grant for the account. Whose certificate it is, sshd says
// only in open_session.
func (a *Agent) judgeLogin(ctx context.Context, account statement.Account) (r verdict) {
	if a.isPersonal(account) {
		_, r := a.judgePersonalLogin(account)
		return r
	}
	_ = a.retryWhenOpen(ctx, func() error {
		r = a.judgeLoginNow(account)
		return r.why
	})
	return r
}

func (a *Agent) judgeLoginNow(account statement.Account) verdict {
	s := a.Snapshot()
	why := fmt.Errorf("nobody holds a live grant for %q on %s", account, s.Host.Name)
	fits := func(g broker.Grant) bool {
		return slices.Contains(g.Accounts, account) && ledger.NotForHost(g, s.Host) == nil
	}
	// the whole ledger is searched only when none of the few open grants allows it
	for _, some := range []iter.Seq[*ledger.Entry]{slices.Values(a.openings.ForLogin(account)), a.Ledger.All()} {
		for _, v := range a.Ledger.Filter(some, fits) {
			left, err := a.timeLeft(s, v, finding.Logins)
			if err == nil {
				return verdict{allow: true, left: left, grant: v.Stem}
			}
			if !errors.Is(why, errNotOpen) { // retryWhenOpen waits for it, whatever other reasons there are
				why = err
			}
		}
	}
	return deny(why, a.suggestCommand("", account))
}

// answerPrincipals answers sshd's AuthorizedPrincipalsCommand. Also on a host that only observes, a certificate gets a
// principal only when a live grant calls for it: an answer here gives access.
func (a *Agent) answerPrincipals(ctx context.Context, q *wire.Principals, p *system.Peer) wire.Answer {
	v, err := a.judgePrincipals(ctx, q)
	if err != nil && a.catchUp(ctx) {
		v, err = a.judgePrincipals(ctx, q)
	}
	if err == nil {
		return wire.Answer{Allow: true, Principal: v.Stem.Principal()}
	}
	account, _ := statement.ParseAccount(q.Account)
	a.Log.Warn("certificate refused", "account", q.Account, "pid", p.PID, "why", err)
	a.Reports.Refused("sshd", account, "", err.Error())
	return wire.Answer{Text: refusalText(deny(err, a.suggestCommand("", account)))}
}

func (a *Agent) judgePrincipals(ctx context.Context, q *wire.Principals) (ledger.View, error) {
	cert, err := certs.Parse([]byte(q.KeyType + " " + q.Certificate))
	if err != nil {
		return ledger.View{}, err
	}
	if ca, err := statement.KeyOf(cert.SignatureKey); err != nil || !sameKey(ca, q.CA) {
		return ledger.View{}, errors.New("sshd names another CA than the certificate")
	}
	return a.judgeCertificate(ctx, statement.Account(q.Account), cert)
}

// sameKey compares a key with sshd's %K: the base64, with or without a type before it.
func sameKey(key statement.Key, given string) bool {
	_, blob, _ := strings.Cut(string(key), " ")
	return given == blob || given == string(key)
}

// judgeCertificate finds the grant that a certificate names, and checks everything in the certificate against it.
func (a *Agent) judgeCertificate(ctx context.Context, account statement.Account, cert *ssh.Certificate) (ledger.View,
	error) {
	if len(cert.ValidPrincipals) != 1 {
		return ledger.View{}, fmt.Errorf("certificate has %d principals, want the grant's one",
			len(cert.ValidPrincipals))
	}
	stem, err := broker.ParsePrincipal(cert.ValidPrincipals[0])
	if err != nil {
		return ledger.View{}, fmt.Errorf("certificate: principal %.60q is no grant's", cert.ValidPrincipals[0])
	}
	v, err := a.Ledger.ByStem(stem)
	if err != nil {
		return ledger.View{}, err
	}
	if !slices.Contains(v.Accounts, account) {
		return ledger.View{}, fmt.Errorf("grant %s does not log in as %q", v.ID, account)
	}
	s := a.Snapshot()
	if err := s.Findings.WhyAccountWithheld(account, v.Grant); err != nil {
		return ledger.View{}, err
	}
	want := certs.Want{Principal: v.Stem.Principal(), Keys: v.Keys, From: v.From, Until: v.Certified,
		CAs: s.Chain.Current().CAKeys(), Extensions: v.Extensions()}
	if err := certs.Check(cert, want, s.Now()); err != nil {
		return ledger.View{}, fmt.Errorf("grant %s: %w", v.ID, err)
	}
	return v, a.retryWhenOpen(ctx, func() error {
		_, err := a.timeLeft(a.Snapshot(), v, finding.Logins)
		return err
	})
}

// authCertificate reads sshd's SSH_AUTH_INFO_0, which must be one line: publickey and one certificate.
func authCertificate(info string) (*ssh.Certificate, error) {
	line, rest, _ := strings.Cut(info, "\n")
	method, key, _ := strings.Cut(line, " ")
	if method != "publickey" || rest != "" {
		return nil, errors.New("a governed account is entered by one certificate and nothing else")
	}
	return certs.Parse([]byte(key))
}

// isGrantOnly reports whether a role that reaches this host gives the account, so that only a grant opens it.
func (a *Agent) isGrantOnly(account statement.Account) bool {
	s := a.Ledger.Facts()
	for _, role := range s.Chain.Current().Roles {
		runsAs := func(rule policy.SudoRule) bool { return rule.As == account }
		if role.Hosts.Selects(s.Host.Name, s.Host.Labels) &&
			(slices.Contains(role.Accounts, account) || slices.ContainsFunc(role.Sudo, runsAs)) {
			return true
		}
	}
	return false
}

// suggestCommand names what to type: a role here that the login's person may ask for, or any role that reaches the
// account.
func (a *Agent) suggestCommand(login, account statement.Account) string {
	if a.Removed() != nil {
		return "ask an operator: this machine is no host of the deployment any more"
	}
	s := a.Ledger.Facts()
	doc := s.Chain.Current()
	var fitting []string
	for name, role := range doc.Roles {
		if !role.Hosts.Selects(s.Host.Name, s.Host.Labels) || account != "" &&
			!slices.Contains(role.Accounts, account) {
			continue
		}
		eligible := login == "" || role.SudoFrom == login || role.SudoFrom == "" && len(role.Sudo) > 0 &&
			slices.ContainsFunc(doc.Members(role.Eligible), func(p statement.Person) bool {
				return doc.People[p].Account == login
			})
		if eligible {
			fitting = append(fitting, "pim-ssh request "+string(name)+"@"+string(s.Host.Name))
		}
	}
	if len(fitting) == 0 {
		return "pim-ssh roles"
	}
	return slices.Min(fitting)
}
