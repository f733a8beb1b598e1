package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/certs"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

// This file holds every way in which the agent answers "allow" to sshd or sudo. There are four reasons:
//
//   - This host has verified an active grant (answerPrincipals, decideLoginNow, moveIntoUnit).
//   - A user logs in to their own account, and the grants that add it to Unix groups are active (decidePersonalLogin).
//   - host.yaml exempts the key (decideLogin, openLogin) or the caller of sudo (startSudo, openSudo).
//   - The host is in observe mode (toAnswer, moveIntoUnit).
//
// Other files only supply grants and reasons to refuse. They must not touch verdict.allow, and the only function in
// this file that they may call is Agent.answer. TestOnlyOneSourceFileCanDecideToAllowAccess checks both rules.

// answer decides one query from sshd or sudo, and denies if it cannot decide. It also returns the verdict, which says
// what remains to be done after the answer is sent.
//
// sshd asks three times for one login: about the certificate (answerPrincipals), about the account (decideLogin), and
// about both (openLogin). Only the last starts a session, and it relies on neither of the others.
func (a *Agent) answer(ctx context.Context, q wire.Question, p *system.Peer) (wire.Answer, verdict) {
	var v verdict
	_, wantsStatus := q.(*wire.Status)
	if wantsStatus && a.status != nil {
		return wire.Answer{Text: a.status()}, v
	}
	account, isAccountPhase := q.(*wire.Account)
	if isAccountPhase && account.RHost == DoctorRemoteHost {
		return wire.Answer{}, v
	}

	a.expectStart()
	switch q := q.(type) {
	case *wire.Principals:
		return a.answerPrincipals(ctx, q, p), v
	case *wire.Account:
		switch q.Service {
		case "sshd":
			v = a.decideLogin(ctx, statement.Account(q.User))
		case "sudo", "sudo-i":
			v = a.startSudo(ctx, q, p)
		default:
			hint, why := a.whyNotService(q.Service, statement.Account(q.User))
			v = deny(why, hint)
		}
		if a.awaitCheck(ctx, v.why) {
			return a.answer(ctx, q, p)
		}
		return a.toAnswer(q.Service, q.User, p, v), v
	case *wire.Open:
		switch q.Service {
		case "sshd":
			v = a.openLogin(ctx, q, p)
		case "sudo", "sudo-i":
			v = a.openSudo(ctx, q, p)
		default:
			v = deny(fmt.Errorf("%s cannot start a session under a grant", q.Service), "sudo")
		}
		if a.awaitCheck(ctx, v.why) {
			return a.answer(ctx, q, p)
		}
		return a.toAnswer(q.Service, q.User, p, v), v
	}
	return wire.Answer{}, v
}

// toAnswer turns a verdict into an answer for PAM. In observe mode it turns a refusal into "allow".
func (a *Agent) toAnswer(service, user string, p *system.Peer, v verdict) wire.Answer {
	if v.allow {
		answer := wire.Answer{Allow: true, Seconds: uint32(max(0, v.left/time.Second)), Record: recorderOf(v.started)}
		coversOpenSession := v.runAs != "" && v.started.Stem != ""
		if coversOpenSession {
			answer.Session = v.started.CgroupPath()
			answer.RunAs = v.runAs
		}
		return answer
	}

	// If the name is invalid, account is empty. The report then has the name only in its reason text, where it is
	// quoted.
	account, invalid := statement.ParseAccount(user)
	log := a.log.With("service", service, "account", user, "pid", p.PID, "uid", p.RealUID, "why", v.why)
	if !a.IsEnforcing() {
		// In observe mode the module asks about every login, including those that would never need a grant.
		wouldNeedGrant := service != "sshd" || invalid != nil || a.isGrantOnly(account)
		if wouldNeedGrant {
			log.Info("would refuse, but this host is in observe mode")
		}
		return wire.Answer{Allow: true}
	}
	log.Warn("refused", "hint", v.hint)
	a.observer.Refused(service, account, v.grant, v.why.Error())
	return wire.Answer{Text: refusalText(v)}
}

// answerPrincipals answers sshd's AuthorizedPrincipalsCommand. If the answer names a principal, sshd accepts the
// certificate. So the agent names one only for an active grant, even in observe mode.
func (a *Agent) answerPrincipals(ctx context.Context, q *wire.Principals, p *system.Peer) wire.Answer {
	g, err := a.decidePrincipals(ctx, q)
	isCatchingUp := err != nil && a.catchUp(ctx)
	if isCatchingUp { // the grant may have arrived just now
		g, err = a.decidePrincipals(ctx, q)
	}
	if err != nil {
		if a.shouldAskAgain(q, g.Stem, err, isCatchingUp) {
			return wire.Answer{Seconds: 1} // in a refusal, a nonzero Seconds tells pim-principals to retry
		}
		return wire.Answer{Text: a.reportRefusedCertificate(q, p, g.Stem, err)}
	}

	s := system.Session{Account: statement.Account(q.Account), Record: g.Record, IsCommand: g.Command != ""}
	err = a.checkRecording(&s)
	if err != nil && !errors.Is(err, errUnchecked) && a.IsEnforcing() {
		// This host cannot record the login or limit it to its command. Accept the certificate anyway: PAM's account
		// phase will refuse the login, and can tell the user why. But report the refusal here, because only the
		// certificate identifies the user, and that phase does not see it. It does wait for an unchecked host.
		a.observer.Refused("sshd", s.Account, g.Stem, err.Error())
	}
	return wire.Answer{Allow: true, Principal: g.Stem.Principal(), Record: recorderOf(s)}
}

// decideLogin decides whether an SSH login may pass PAM's account phase. sshd does not say which key was used until the
// later open_session step. So for now it is enough that the account has some exempt key, or that some user has an
// active grant for the account.
func (a *Agent) decideLogin(ctx context.Context, account statement.Account) (v verdict) {
	if a.isPersonal(account) {
		_, v = a.decidePersonalLogin(account)
		return v
	}
	hasExemptKey := len(a.exemptKeys(account)) > 0
	if hasExemptKey {
		return verdict{allow: true}
	}
	_ = a.retryWhenOpen(ctx, func() error {
		v = a.decideLoginNow(account)
		return v.why
	})
	return v
}

// decideLoginNow returns an "allow" verdict if any user's grant permits logging in to the account right now. It does not
// wait for grants that are still being set up.
func (a *Agent) decideLoginNow(account statement.Account) verdict {
	s := a.Snapshot()
	givesAccount := func(g broker.Grant) bool {
		return slices.Contains(g.Accounts, account) && hostverify.CheckHost(g, s.Host) == nil
	}
	why := fmt.Errorf("no active grant allows logging in as %q on %s", account, s.Host.Name)
	firstActive := func(grants []ledger.Grant) verdict {
		for _, g := range grants {
			left, err := a.timeLeft(s, g.Grant, finding.Logins)
			if err == nil {
				err = a.checkRecording(&system.Session{Account: account, Record: g.Record, IsCommand: g.Command != ""})
			}
			if err == nil {
				// If the login can only be for a command, the module makes its own check now, while it can still say why.
				mayBeShell := slices.ContainsFunc(grants, func(g ledger.Grant) bool { return g.Command == "" })
				return verdict{allow: true, left: left, grant: g.Stem, started: system.Session{IsCommand: !mayBeShell}}
			}
			// Never overwrite errNotOpen or errUnchecked, which make the caller wait and retry. A refused command is
			// also more relevant than the end of an earlier one.
			if !errors.Is(why, errNotOpen) && !errors.Is(why, errUnchecked) && !errors.Is(why, errNotConfined) {
				why = err
			}
		}
		return verdict{}
	}

	// Search the index of open grants first, so that a login does not get slower as the ledger grows.
	v := firstActive(a.ledger.FindAmong(a.openGrants.forLogin(account), givesAccount))
	if !v.allow {
		v = firstActive(a.ledger.Find(givesAccount))
	}
	if !v.allow {
		return deny(why, a.suggestCommand("", account))
	}
	return v
}

// decidePersonalLogin decides whether a login to a user's own account may have the Unix groups that grants added it to.
// It does not authenticate the user. It returns those grants, because the session must end with them.
func (a *Agent) decidePersonalLogin(account statement.Account) ([]ledger.Grant, verdict) {
	grants := a.groupGrants(account, true)
	s := a.Snapshot()
	hint := "ssh " + text.ShellWord(string(account)+"@"+string(s.Host.Name))
	if len(grants) == 0 {
		// The PAM module asks about this account only if it saw that a grant has added it to a group. We know of no
		// such grant, so the membership must be in the middle of being added or removed.
		return nil, deny(fmt.Errorf("a grant is changing the groups of %q right now", account), hint)
	}

	var v verdict
	for i, g := range grants {
		left, err := a.timeLeft(s, g.Grant, "")
		if err != nil {
			return nil, deny(fmt.Errorf("the groups that a grant added %q to are being removed: %w", account, err), hint)
		}
		if i == 0 || left < v.left {
			v.left = left
			v.grant = g.Stem
		}
	}
	v.allow = true
	return grants, v
}

// openLogin decides whether an SSH login may pass PAM's open_session step. This is the first PAM step in which sshd
// says how the user authenticated.
func (a *Agent) openLogin(ctx context.Context, q *wire.Open, p *system.Peer) verdict {
	account := statement.Account(q.User)
	session := system.Session{Service: q.Service, Account: account}

	// Handle a login with a grant's certificate first. It must not reach the isPersonal case below, which does not
	// verify certificates: a compromised broker could then log in with a certificate that it signed itself.
	keys := grantCertificates(q.AuthInfo)
	claimsOwnAccount := len(keys) > 0 && !a.isGrantOnly(account)
	if claimsOwnAccount {
		return a.openOwnLogin(ctx, keys, session, p)
	}
	if a.isPersonal(account) {
		grants, v := a.decidePersonalLogin(account)
		if !v.allow {
			return v
		}
		return a.moveIntoUnit(grants, session, p)
	}
	if a.isExemptLogin(account, q.AuthInfo) {
		return verdict{allow: true}
	}

	cert, err := authCertificate(q.AuthInfo)
	if err != nil {
		return deny(err, a.suggestCommand("", account))
	}
	g, err := a.awaitLogin(ctx, account, cert)
	if err != nil {
		return deny(err, a.suggestCommand("", account)).under(g.Stem)
	}
	session.Record = g.Record
	session.IsCommand = g.Command != ""
	return a.moveIntoUnit([]ledger.Grant{g}, session, p)
}

// openOwnLogin decides whether a grant's certificate may log in to an account that no role names. That is allowed only
// for the user's personal account. The host's own sshd settings apply to such an account, so the login may also have
// used other authentication methods, such as a password.
func (a *Agent) openOwnLogin(ctx context.Context, keys []string, session system.Session, p *system.Peer) verdict {
	cert, err := certs.Parse([]byte(keys[0]))
	if len(keys) > 1 {
		err = errors.New("a login can use the certificate of only one grant")
	}
	if err != nil {
		return deny(err, "")
	}
	g, err := a.awaitLogin(ctx, session.Account, cert)
	if err == nil && g.Command != "" { // a revision has just taken the account out of the role
		err = errors.New("a command's grant does not apply to this account")
	}
	if err != nil {
		return deny(err, "pim-ssh status").under(g.Stem)
	}
	grants := []ledger.Grant{g}
	session.Record = g.Record

	// A session keeps its Unix groups until it exits, so it must also end when any grant that gave it a group ends.
	hasGrantedGroups := len(a.groupGrants(session.Account, true)) > 0
	if hasGrantedGroups {
		others, v := a.decidePersonalLogin(session.Account)
		if !v.allow {
			return v
		}
		for _, other := range others {
			if other.Stem != g.Stem {
				grants = append(grants, other)
			}
		}
	}
	return a.moveIntoUnit(grants, session, p)
}

// startSudo decides whether sudo may pass PAM's account phase. The user who ran sudo must hold an active grant with a
// sudo rule on this host. The command is not checked here, because PAM cannot see which rule matched. sudo checks it
// against sudoers, and may still refuse it.
//
// startSudo also starts the session, which saves the PAM module a second query in open_session.
func (a *Agent) startSudo(ctx context.Context, q *wire.Account, p *system.Peer) verdict {
	// Prefer q.RUser: with sudo's rootpw or targetpw option, q.User is root or the target account, not the caller.
	c, err := a.sudoCaller(cmp.Or(q.RUser, q.User), p)
	if err != nil {
		return deny(err, "")
	}
	if c.exempt {
		return verdict{allow: true}
	}
	if hint, err := a.ledger.CheckCaller(c.account, c.uid, p.PID); err != nil {
		return deny(err, hint)
	}
	live, refusal := a.sudoGrants(ctx, c, p)
	if len(live) == 0 {
		return refusal
	}
	reported := live[0].Stem

	// Guess the target account and command from sudo's command line. The user can fake the command line, so the guess
	// is used only to allow less, never more. If sudo ends up using a target account that our answer did not allow, the
	// PAM module asks again in open_session.
	cmdline := p.Cmdline()
	run, known := sudoers.ParseCmdline(cmdline)
	as := a.runAs(live, run.As)
	namesGrantedAccount := known && slices.Contains(strings.Fields(as), string(run.As))
	if namesGrantedAccount {
		owners := a.ownersOfRun(live, run, p)
		if len(owners) < len(live) {
			live = owners
			as = string(run.As)
		}
	}
	if len(live) > 1 {
		live = ownerFirst(live, run, cmdline)
		belongsToOtherGrant := func(account string) bool {
			run.As = statement.Account(account)
			return ownerFirst(live, run, cmdline)[0].Stem != live[0].Stem
		}
		as = strings.Join(slices.DeleteFunc(strings.Fields(as), belongsToOtherGrant), " ")
	}
	staysConnected := len(as) <= maxRunAs && a.sessions.connectionCount() < a.maxConnections

	live, err = a.addGroupGrants(live, c.account, p)
	if err != nil {
		return deny(err, "").under(reported)
	}
	session := system.Session{Service: q.Service, Connected: staysConnected, Caller: c.account, Cmdline: cmdline}
	v := a.moveIntoUnit(live, session, p)
	// If the answer lists the allowed target accounts (runAs), the PAM module can skip its second query, in
	// open_session. List them only if the connection stays open. Without that query, the connection is the agent's only
	// way to learn that the command has started.
	if staysConnected {
		v.runAs = as
	}
	return v
}

// openSudo decides whether sudo may pass PAM's open_session step.
//
// It has to identify the caller again, because this may not be the process that asked in the account phase: with `sudo
// -b` it is a child. Either way, the process's real uid is that of the user who ran sudo.
func (a *Agent) openSudo(ctx context.Context, q *wire.Open, p *system.Peer) verdict {
	c, err := a.sudoCaller(q.RUser, p)
	if err != nil {
		return deny(err, "")
	}
	if c.exempt {
		return verdict{allow: true}
	}
	live, refusal := a.sudoGrants(ctx, c, p)
	if len(live) == 0 {
		return refusal
	}
	reported := live[0].Stem

	as := statement.Account(q.User)
	if !a.mayRunAs(live, as) {
		if err := a.Snapshot().Findings.WhyAccountWithheld(as, live[0].Grant); err != nil {
			return deny(err, "").under(reported)
		}
		why := fmt.Errorf("you have no active grant that allows running commands as %q", as)
		return deny(why, a.suggestCommand(c.account, "")).under(reported)
	}

	run, known := sudoers.ParseCmdline(p.Cmdline())
	run.As = as
	if known {
		live = a.ownersOfRun(live, run, p)
	}
	live, err = a.addGroupGrants(ownerFirst(live, run, p.Cmdline()), c.account, p)
	if err != nil {
		return deny(err, "").under(reported)
	}
	session := system.Session{Service: q.Service, Account: as, Caller: c.account, Cmdline: p.Cmdline()}
	return a.moveIntoUnit(live, session, p)
}

// moveIntoUnit starts a session under the given grants, which must already have been checked. It moves the process into
// the systemd unit of the grant that ends first, so that systemd kills it on time even without the agent. An enforcing
// host allows the session only if that move succeeds.
func (a *Agent) moveIntoUnit(grants []ledger.Grant, s system.Session, p *system.Peer) verdict {
	if !a.IsEnforcing() {
		return verdict{allow: true} // observe mode must not end sessions, so it moves no process
	}
	if s.Caller != "" && a.Policy().Recordings != nil {
		s.Record = a.recordingOfSudo(s.Caller, grants)
	}
	if err := a.checkRecording(&s); err != nil {
		demands := slices.IndexFunc(grants, func(g ledger.Grant) bool { return g.Record == s.Record })
		return deny(err, "").under(grants[max(0, demands)].Stem)
	}

	// Read-lock each grant's window until the session is registered. Otherwise a grant could end meanwhile, and its
	// cleanup would not kill this session. Holding several locks cannot deadlock: only the agent's loop takes them for
	// writing, one at a time.
	var held []*window
	for _, g := range grants {
		held = append(held, cmp.Or(a.windows.find(g.Stem), &window{stem: g.Stem}))
		s.Grants = append(s.Grants, g.Stem)
	}
	for _, w := range held {
		w.gate.RLock()
		defer w.gate.RUnlock()
	}
	now := a.clock.Moment()
	for _, w := range held {
		hasEnded := w.open == nil || now.Remaining(w.open.end) <= 0
		if hasEnded {
			return deny(fmt.Errorf("grant %s has just ended: try again", w.stem.Grant()), "").under(w.stem)
		}
	}
	first := slices.MinFunc(held, func(x, y *window) int {
		return cmp.Compare(now.Remaining(x.open.sessionsEnd), now.Remaining(y.open.sessionsEnd))
	})

	s.Process.PID = p.PID
	s.Stem = first.stem
	s.Opened = now.Now()
	s.Asked = now.Wall.UnixNano()
	s, err := a.sessions.start(s, first.open.cgroup)
	if errors.Is(err, syscall.ENODEV) { // the unit was restarted, which removed the prepared cgroups
		a.sessions.dropPrepared(s.Stem)
		s, err = a.sessions.start(s, first.open.cgroup)
	}
	a.lastMove.Store(int64(now.Boot))
	if err == nil {
		err = p.CheckAlive() // if the caller has exited, its pid may have been reused, and the wrong process moved
	}
	if err != nil {
		a.sessions.markDisconnected(s.N)
		why := fmt.Errorf("cannot move the process into the unit of grant %s: %w", first.stem.Grant(), err)
		return deny(why, "").under(first.stem)
	}
	return verdict{
		allow:       true,
		left:        now.Remaining(first.open.sessionsEnd),
		grant:       first.stem,
		started:     s,
		afterAnswer: func() { a.finishStart(first, s, p) },
	}
}
