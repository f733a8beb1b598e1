package agent

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/sessions"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
	"pim-ssh/pam/wire"
)

// startSudo allows a sudo run when its real caller holds a live grant with a sudo rule here, and puts it into its
// session at once: then open_session need not be asked. Which rule matched, PAM cannot see: sudoers decides that, and
// may still let nothing begin.
func (a *Agent) startSudo(ctx context.Context, q *wire.Account, p *system.Peer) verdict {
	caller, err := a.caller(q.User, p)
	if err != nil {
		return deny(err, "")
	}
	if caller.exempt {
		return verdict{allow: true}
	}
	if r := a.judgeLoginBeforeBlock(statement.Account(q.User), p); r.why != nil {
		return r
	}
	live, r := a.sudoGrants(ctx, caller.uid, statement.Account(q.User), p)
	if !r.allow {
		return r
	}
	if err := a.checkRulesUsed(live, statement.Account(q.User), caller.uid, p); err != nil {
		return deny(err, "")
	}
	as, cmdline := a.runAs(live), p.Cmdline()
	if run, known := sudoers.ParseCmdline(cmdline); known && slices.Contains(strings.Fields(as), string(run.As)) {
		if owners := a.ownersOfRun(live, run, p); len(owners) < len(live) {
			live, as = owners, string(run.As) // for another account open_session is asked, and moves the run
		}
	}
	room := len(as) <= maxRunAs && a.sessions.Connections() < a.limits.connections
	if live, err = a.addGroupGrants(live, statement.Account(q.User), p); err != nil {
		return deny(err, "")
	}
	r = a.moveIntoUnit(live, sessions.Session{Process: system.Process{PID: p.PID}, Service: q.Service, Connected: room,
		Caller: statement.Account(q.User), Cmdline: cmdline}, p)
	if room {
		r.runAs = as // else open_session is asked too
	}
	return r
}

// ownersOfRun returns the grants that allow a run, or all if the run would else leave the grant of its session.
func (a *Agent) ownersOfRun(live []ledger.View, run sudoers.Run, p *system.Peer) []ledger.View {
	owners := ledger.OwnersOfRun(live, run.MayMatch)
	if len(owners) == 0 || len(owners) == len(live) {
		return live
	}
	if _, err := a.addGroupGrants(slices.Clip(owners), live[0].SudoCaller(), p); err != nil {
		return live
	}
	return owners
}

// maxRunAs keeps an answer below wire.MaxAnswer.
const maxRunAs = 600

// runAs names the accounts that sudo rules of the grants run commands as, except for those that are withheld.
func (a *Agent) runAs(views []ledger.View) string {
	var accounts []string
	findings := a.Ledger.Facts().Findings
	for _, v := range views {
		for _, rule := range v.Sudo {
			if findings.WhyAccountWithheld(rule.As, v.Grant) == nil {
				accounts = append(accounts, string(rule.As))
			}
		}
	}
	slices.Sort(accounts)
	return strings.Join(slices.Compact(accounts), " ")
}

// openSession decides on open_session. When it allows the session, it has moved the asking process into its grant's
// unit.
func (a *Agent) openSession(ctx context.Context, q *wire.Open, p *system.Peer) verdict {
	switch q.Service {
	case "sudo", "sudo-i":
		return a.openSudo(ctx, q, p)
	case "sshd":
		return a.openLogin(ctx, q, p)
	default:
		return deny(fmt.Errorf("%s opens no sessions under a grant", q.Service), "sudo")
	}
}

// openSudo asks the kernel again who runs this sudo: its real uid is the caller's here too, and `sudo -b` opens the
// session in a child of the process that asked the account question.
func (a *Agent) openSudo(ctx context.Context, q *wire.Open, p *system.Peer) verdict {
	caller, err := a.caller(q.RUser, p)
	if err != nil {
		return deny(err, "")
	}
	if caller.exempt {
		return verdict{allow: true}
	}
	live, r := a.sudoGrants(ctx, caller.uid, statement.Account(q.RUser), p)
	if !r.allow {
		return r
	}
	if err := a.checkRulesUsed(live, statement.Account(q.RUser), caller.uid, p); err != nil {
		return deny(err, "")
	}
	as := statement.Account(q.User)
	if !slices.Contains(strings.Fields(a.runAs(live)), string(as)) {
		if err := a.Ledger.Facts().Findings.WhyAccountWithheld(as, live[0].Grant); err != nil {
			return deny(err, "")
		}
		return deny(fmt.Errorf("no live grant runs commands as %q", as),
			a.suggestCommand(statement.Account(q.RUser), ""))
	}
	if run, known := sudoers.ParseCmdline(p.Cmdline()); known {
		run.As = as
		live = a.ownersOfRun(live, run, p)
	}
	if live, err = a.addGroupGrants(live, statement.Account(q.RUser), p); err != nil {
		return deny(err, "")
	}
	return a.moveIntoUnit(live, sessions.Session{Process: system.Process{PID: p.PID}, Service: q.Service, Account: as,
		Caller: statement.Account(q.RUser), Cmdline: p.Cmdline()}, p)
}

func (a *Agent) openLogin(ctx context.Context, q *wire.Open, p *system.Peer) verdict {
	if account := statement.Account(q.User); a.isPersonal(account) {
		views, r := a.judgePersonalLogin(account)
		if len(views) == 0 {
			return r
		}
		return a.moveIntoUnit(views, sessions.Session{Process: system.Process{PID: p.PID}, Service: q.Service,
			Account: account}, p)
	}
	cert, err := authCertificate(q.AuthInfo)
	if err != nil {
		return deny(err, a.suggestCommand("", statement.Account(q.User)))
	}
	account := statement.Account(q.User)
	v, err := a.judgeCertificate(ctx, account, cert)
	if err != nil {
		return deny(err, a.suggestCommand("", account))
	}
	return a.moveIntoUnit([]ledger.View{v}, sessions.Session{Process: system.Process{PID: p.PID}, Service: q.Service,
		Account: account}, p)
}

// moveIntoUnit puts the asking process into the unit of the first of its grants. The gates of all are held over the
// move, so that none can end between the last look and the session's being known, and the caller is looked at once more
// after it.
func (a *Agent) moveIntoUnit(views []ledger.View, s sessions.Session, p *system.Peer) verdict {
	if !a.IsEnforcing() {
		return verdict{allow: true} // an observing host moves nobody
	}
	for _, v := range views { // the loop alone locks them for writing, one at a time: no two of us wait for each other
		v.Gate.RLock()
		defer v.Gate.RUnlock()
	}
	now := a.Clock.Moment()
	for _, v := range views {
		if v.Opened == nil || now.Remaining(v.Opened.End) <= 0 {
			return deny(fmt.Errorf("grant %s ended at this moment: try again", v.ID), "")
		}
	}
	v := slices.MinFunc(views, func(x, y ledger.View) int {
		return cmp.Compare(now.Remaining(x.Opened.Last), now.Remaining(y.Opened.Last))
	})
	s.Stem, s.Opened, s.Asked = v.Stem, now.Now(), now.Wall.UnixNano()
	for _, v := range views {
		s.Grants = append(s.Grants, v.Stem)
	}
	s, err := a.sessions.Start(s, v.Opened.Cgroup)
	a.lastMove.Store(int64(now.Boot))
	if err == nil {
		err = p.CheckAlive()
	}
	if err != nil {
		a.sessions.MarkDisconnected(s.N)
		return deny(fmt.Errorf("grant %s: session not placed: %w", v.ID, err), "")
	}
	return verdict{allow: true, left: now.Remaining(v.Opened.Last), grant: v.Stem, placed: s, afterAnswer: func() {
		a.finishStart(v, s, p)
	}}
}

// finishStart does what is left of a start once its answer is given: the answer must not wait for it, and only a later
// agent needs it.
func (a *Agent) finishStart(v ledger.View, s sessions.Session, p *system.Peer) {
	start := uint64(0)
	if !s.IsPending() {
		a.observer.SessionOpened(s)
		if process, err := p.Process(); err == nil {
			start = process.Start
		}
	}
	if err := a.sessions.FinishStart(s, start); err != nil {
		a.Log.Error("session not recorded", "session", s.Name(), "error", err)
	}
	v.Gate.RLock()
	defer v.Gate.RUnlock()
	if v.Opened == nil {
		return
	}
	if err := a.sessions.Prepare(v.Stem, v.Opened.Cgroup); err != nil {
		a.Log.Warn("next session not prepared", "grant", v.ID, "error", err)
	}
}

// sessionBegan records that a session that the account question started has begun: then sudo needs no open_session
// question.
func (a *Agent) sessionBegan(s sessions.Session, q *wire.Begun) {
	account, err := statement.ParseAccount(q.User)
	if err == nil {
		s, err = a.sessions.MarkRunning(s.N, account, a.Clock.Now())
	}
	if err != nil {
		a.Log.Warn("a session that cannot begin", "session", s.Name(), "grant", s.Stem.Grant(), "account", q.User,
			"why", err)
		return
	}
	a.observer.SessionOpened(s)
	if err := a.sessions.Save(s.N); err != nil {
		a.Log.Error("session not recorded", "session", s.Name(), "error", err)
	}
}

// sessionClosedBy records that PAM closed the session which this process opened.
func (a *Agent) sessionClosedBy(p *system.Peer) {
	process, err := p.Process()
	if err != nil {
		return // it is gone; the loop finds that out
	}
	if s, found := a.sessions.OfProcess(process); found {
		a.closeSession(s.N)
	}
}
