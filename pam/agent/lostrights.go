package agent

import (
	"context"
	"encoding/json/v2"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/system"
)

// A policy revision may remove an account or a sudo rule from a role. The role's grants stay valid, so the agent checks
// the running sessions against each new revision. It cannot know which rule allowed a sudo run, so it ends a session if
// any right that could have allowed it is gone.

// lostRights tracks sessions that are being ended although their grants are still valid, for example because a policy
// revision removed their sudo rule. Only the agent's loop uses it.
type lostRights struct {
	checked     statement.PolicyRef // the revision that the sessions were last checked against; zero if unknown
	sessions    map[uint64]string   // the reason for ending each session, by session number
	termination expiry.Termination
	nextStepAt  time.Duration // boottime of the next step
	failedKills int           // consecutive failures to kill the sessions
}

func (n *lostRights) add(session uint64, why string) {
	if n.sessions == nil {
		n.sessions = map[uint64]string{}
	}
	n.sessions[session] = why
}

// checkedFile, in /run, holds the last policy revision that the running sessions were checked against. It is written
// only once all sessions that failed the check have ended. A restarted agent compares that revision with the current
// policy, to find sessions that have lost their access since.
const checkedFile = "held.json"

// readCheckedRevision returns the policy revision that the running sessions were last checked against, or zero if
// checkedFile is missing. A missing file is not an error. It means that all sessions started under the current
// revision, or that the previous agent did not write this file.
func (a *Agent) readCheckedRevision() (checked statement.PolicyRef) {
	data, err := os.ReadFile(filepath.Join(a.config.RunDir, checkedFile))
	if err == nil {
		err = statement.DecodeStrict(data, &checked)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		a.log.Error("cannot read which policy revision the running sessions started under; they are not checked "+
			"against later revisions", "error", err)
		return statement.PolicyRef{}
	}
	return checked
}

func (a *Agent) writeCheckedRevision() {
	data, err := json.Marshal(a.loop.lostRights.checked)
	if err == nil {
		err = atomicfile.WriteNoSync(filepath.Join(a.config.RunDir, checkedFile), data)
	}
	if err != nil {
		a.log.Error("cannot save which policy revision the sessions were checked against; a restart checks them again", "error", err)
	}
}

// checkNewRevision checks the running sessions against a new policy revision, and queues those that must end. If the
// policy has not changed, it returns at once.
func (a *Agent) checkNewRevision() {
	n := &a.loop.lostRights
	chain := a.ledger.Chain()
	if n.checked == chain.Ref() {
		return
	}
	if before, known := chain.At(n.checked.Revision); known && chain.Place(n.checked) == policy.Known {
		a.withdrawRights(before, chain.Current())
		a.raiseRecording()
	}
	n.checked = chain.Ref()
	if len(n.sessions) == 0 {
		a.writeCheckedRevision()
	}
}

// withdrawRights queues for termination the sessions that a new policy revision no longer allows. First it stops new
// sessions under each grant whose role has lost rights or changed its recording setting. Otherwise a session could
// start under the old rules just after the search. The agent's loop then reopens those grants under the new rules.
func (a *Agent) withdrawRights(before, now *policy.Document) {
	roles := map[broker.Stem]statement.RoleName{}
	for _, stem := range a.ledger.Stems() {
		g, _ := a.ledger.Lookup(stem)
		roles[stem] = g.Role
	}
	narrower := map[statement.RoleName]bool{}
	for name, role := range before.Roles {
		narrower[name] = len(missing(rights(role), rights(now.Roles[name]))) > 0 || role.Record != now.Roles[name].Record
	}

	for _, stem := range a.windows.onMachine() {
		if !narrower[roles[stem]] {
			continue
		}
		w := a.windows.of(stem)
		w.timersFor = 0
		if err := a.stopStarts(w); err != nil {
			a.log.Error("cannot remove sudo rules that the policy no longer allows; they stay until the grant is set up again",
				"grant", stem.Grant(), "error", err)
		}
	}

	for _, s := range a.sessions.filter(func(s system.Session) bool {
		var had, has []policy.Role
		for _, stem := range s.Grants {
			had = append(had, before.Roles[roles[stem]])
			has = append(has, now.Roles[roles[stem]])
		}
		return losesRight(s, had, has)
	}) {
		a.loop.lostRights.add(s.N, "a policy change removed this access")
		a.log.Warn("ending a session: a policy change removed an account or sudo rule that it may use", "session", s.Name(), "grant",
			s.Stem.Grant(), "account", s.Account, "revision", now.Revision)
	}
}

// ownLogin stands for the right to log in to one's own account. It names no account, because the name differs from user
// to user.
var ownLogin = right{}

func rights(roles ...policy.Role) []right {
	var all []right
	for _, role := range roles {
		for _, account := range role.Accounts {
			all = append(all, right{as: account})
		}
		if role.OwnAccount != policy.OwnAccountNone {
			all = append(all, ownLogin)
		}
		all = append(all, commands(role.Sudo)...)
	}
	return all
}

// losesRight reports whether a policy change removed a right that a session may be using. before and now are the roles
// of the session's grants, under the old and the new revision.
func losesRight(s system.Session, before, now []policy.Role) bool {
	return slices.ContainsFunc(missing(rights(before...), rights(now...)), func(r right) bool {
		if s.Caller == "" {
			login := right{as: s.Account}
			return r == login || (r == ownLogin && !login.isCoveredBy(rights(before...)))
		}
		return r.command != "" && (s.IsPending() || r.runsAs(s.Account))
	})
}

// endSessionsWithoutRights ends the sessions that are queued in a.loop.lostRights. That takes several steps, from a
// warning to SIGKILL, so it performs those that are due and returns how long to wait before the next call.
func (a *Agent) endSessionsWithoutRights(ctx context.Context) time.Duration {
	n := &a.loop.lostRights
	for session, why := range a.sessions.takeEnds() {
		n.add(session, why)
	}
	if len(n.sessions) == 0 {
		return longPause
	}

	now := a.clock.Boot()
	if wait := n.nextStepAt - now; wait > 0 {
		return wait
	}

	cgroups := map[string]system.Cgroup{}
	reasons := map[string]bool{}
	for _, s := range a.sessions.filter(func(s system.Session) bool { return n.sessions[s.N] != "" }) {
		if cgroup, exists := a.cgroupOf(s.Stem); exists {
			cgroups[s.Name()] = cgroup.Child(s.Name())
			reasons[n.sessions[s.N]] = true
		}
	}
	why := strings.Join(lists.SortedKeys(reasons), ", or ")

	if n.termination.KillAt == 0 {
		n.termination.KillAt = now + expiry.Grace
	}
	if left := a.terminate(cgroups, &n.termination, n.termination.KillAt-now, "this session ends now: "+why); left > 0 {
		n.nextStepAt = now + left
		return left
	}

	if err := expiry.KillAll(ctx, cgroups); err != nil {
		n.failedKills++
		wait := pauseAfter(n.failedKills)
		n.nextStepAt = now + wait
		a.log.Error("cannot kill the sessions that lost their access; trying again", "why", why, "error", err)
		return wait
	}

	sessions, processes := n.termination.Found()
	a.log.Info("ended the sessions that lost their access", "why", why, "revision", n.checked.Revision,
		"sessions", sessions, "processes", processes)
	a.loop.lostRights = lostRights{checked: n.checked}
	a.writeCheckedRevision()
	return longPause
}

// queueEnd queues a session for the loop to end.
func (r *registry) queueEnd(n uint64, why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ends[n] = why
}

// takeEnds returns the sessions that queueEnd has queued, and empties the queue.
func (r *registry) takeEnds() map[uint64]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer clear(r.ends)
	return maps.Clone(r.ends)
}
