package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/daemons"
	"pim-ssh/pam/agent/endnotes"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/agent/socketdir"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/system"
)

// A daemon that a user starts by hand is killed when the grant ends, which may be hours later. So the agent warns about
// it on the user's terminal, in sudo's output when the command exits, and in the report of the grant's end.

const (
	// daemonPause is the interval between searches for daemons. The agent's other polling loops use the same interval,
	// so that they all wake up together.
	daemonPause = 2 * time.Second
	daemonAge   = time.Second // processes younger than this are ignored, because they may be about to exit
)

// daemonNotice returns the warning about daemons that were started in an account under a grant.
func (a *Agent) daemonNotice(found []system.Stat, grant broker.Stem, account statement.Account) string {
	advice := "to keep a service running, start it as root with systemctl or systemd-run --scope"
	for _, p := range found {
		if owner := a.rootlessAccount(p, account); a.isGrantOnly(owner) {
			advice = fmt.Sprintf(endnotes.KeepContainers, owner)
		} else if owner != "" {
			advice = "to keep a rootless container running, start it outside this grant"
		}
	}
	return fmt.Sprintf("pim-ssh: %s will be stopped when %s ends; %s", daemons.Names(found), grant.Grant(), advice)
}

// noticeAfterSudo returns what sudo prints about the daemons that its command has left; "" if there are none.
func (a *Agent) noticeAfterSudo(ctx context.Context, p *system.Peer) string {
	s, err := a.SessionOf(p)
	unit, exists := a.cgroupOf(s.Stem)
	if err != nil || !exists || s.Caller == "" {
		return ""
	}
	s.Process.PID = p.PID // treat the asking process as the session's sudo; with sudo -b, it is a child of the original sudo process
	found := a.keepDHCPClient(ctx, s, daemons.Read(unit.Child(s.Name())))
	if len(found) == 0 {
		return ""
	}
	return a.daemonNotice(found, s.Stem, s.Account)
}

// watchDaemons periodically searches all sessions for daemons, until ctx ends.
func (a *Agent) watchDaemons(ctx context.Context) {
	var told map[warnedDaemon]bool
	for clock.Await(ctx, a.clock.Tick(daemonPause)) {
		a.callClients(a.clients.Refresh)
		a.noteIfBlind()
		a.keepCustodiansDHCPClients(ctx)
		told = a.warnOfDaemons(ctx, told)
	}
}

// warnedDaemon identifies a daemon and a session whose terminals were warned about it.
type warnedDaemon struct {
	session uint64
	daemon  system.Process
}

// searchedSession is a session and the daemons found in it.
type searchedSession struct {
	system.Session
	cgroup  system.Cgroup
	holder  statement.Person
	daemons []system.Stat
}

// warnOfDaemons warns users that their background processes will be killed when the grant ends. It warns in the session
// that started the process. That session may have no terminal, so it also warns in each of the same user's logins.
//
// The result records the warnings given so far. Pass it to the next call, so that they are not repeated.
func (a *Agent) warnOfDaemons(ctx context.Context, before map[warnedDaemon]bool) map[warnedDaemon]bool {
	var listeners, withDaemons []searchedSession
	isYoung := func(p system.Stat) bool { return a.clock.Boot()-p.Started() < daemonAge }
	for _, s := range a.sessions.list() {
		unit, _ := a.cgroupOf(s.Stem) // a unit that is gone has no processes
		g, _ := a.ledger.Lookup(s.Stem)
		all := daemons.Read(unit.Child(s.Name()))
		remaining := a.keepDHCPClient(ctx, s, all)
		isListener := !s.Closed && all.CanShowNotice()
		if open, joined := a.windows.state(s.Stem); isListener && joined && open != nil && s.Caller == "" {
			remaining = slices.AppendSeq(remaining, maps.Values(open.membership.InUserSlice()))
		}
		searched := searchedSession{s, unit.Child(s.Name()), g.Person, slices.DeleteFunc(remaining, isYoung)}
		if len(searched.daemons) > 0 {
			withDaemons = append(withDaemons, searched)
		}
		if isListener {
			listeners = append(listeners, searched)
		}
	}

	told := map[warnedDaemon]bool{}
	for _, to := range listeners {
		type origin struct {
			stem    broker.Stem
			account statement.Account
		}
		news := map[origin][]system.Stat{}
		for _, from := range withDaemons {
			if from.N != to.N && (to.Caller != "" || from.holder != to.holder) {
				continue
			}
			for _, daemon := range from.daemons {
				key := warnedDaemon{to.N, daemon.Process}
				told[key] = true
				if !before[key] {
					o := origin{from.Stem, from.Account}
					news[o] = append(news[o], daemon)
				}
			}
		}
		for from, found := range news {
			line := a.daemonNotice(found, from.stem, from.account)
			if from.stem != to.Stem && slices.ContainsFunc(found, daemons.IsTmuxServer) {
				line += "; to attach: TMUX_TMPDIR=" + socketdir.Path(a.config.RunDir, from.stem) + "/$(id -u) tmux attach"
			}
			a.terminals.Notify([]system.Cgroup{to.cgroup}, line)
		}
	}
	return told
}

// daemonsAtEnd returns the daemons in sessions that are about to be killed. It first tries to save a DHCP client among
// them (see keepDHCPClient), with a short timeout so as not to delay the kill.
func (a *Agent) daemonsAtEnd(sessions map[string]system.Cgroup) (found []system.Stat) {
	ctx, cancel := context.WithTimeout(context.Background(), expiry.TerminateAfter)
	defer cancel()
	for name, cgroup := range sessions {
		if s, known := a.sessions.byName(name); known && ctx.Err() == nil {
			found = append(found, a.keepDHCPClient(ctx, s, daemons.Read(cgroup))...)
		}
	}
	return found
}

// notesOnEnd returns notes for the report that a grant has ended. One note names the daemons that were stopped. For a
// grant that ended early, another note warns if a different user still has a session in the same account, because jobs
// that were started in that user's tmux or screen keep running.
func (a *Agent) notesOnEnd(g ledger.Grant, found []system.Stat) (notes []string) {
	// A busy systemd may have moved a DHCP client out of the grant after daemonsAtEnd had stopped waiting for that.
	stopped := lists.Drop(found, system.Stat.IsRunning)
	if len(stopped) > 0 {
		notes = append(notes, "stopped background processes: "+daemons.Names(stopped))
	}
	if !g.EndedEarly() {
		return notes
	}

	gave := rights(policy.Role{Accounts: g.Accounts, Sudo: g.Sudo})
	for _, s := range a.sessions.list() {
		hadShell := right{as: s.Account}.isCoveredBy(gave) || right{s.Account, policy.All}.isCoveredBy(gave)
		other, _ := a.ledger.Lookup(s.AllowedBy())
		unit, _ := a.cgroupOf(s.Stem)
		if hadShell && !s.IsPending() && other.Person != g.Person && len(daemons.Read(unit.Child(s.Name()))) > 0 {
			return append(notes, fmt.Sprintf("another grant, %s, is open in the account %s: jobs in its tmux or screen "+
				"keep running", other.ID, s.Account))
		}
	}
	return notes
}
