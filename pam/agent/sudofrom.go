package agent

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/system"
)

// A user runs a grant's sudo rules either from their personal account, or from a shared account that the role names in
// sudo_from. In a shared account, the uid does not say which user is calling. So the agent looks at which grant's
// systemd unit the calling process is in.

// keepCallersGrants removes other users' grants from live, when sudo runs in a shared account. It identifies the
// calling user by the grant in whose unit the process runs. It keeps all of that user's grants, because ssh may have
// logged in with a different grant from the one that sudo needs. An approved command gets none of them.
func (a *Agent) keepCallersGrants(live []ledger.Grant, p *system.Peer) []ledger.Grant {
	if !slices.ContainsFunc(live, func(g ledger.Grant) bool { return g.SudoFrom != "" }) {
		return live
	}
	login, inside := a.grantOfProcess(p)
	return slices.DeleteFunc(live, func(g ledger.Grant) bool {
		return g.SudoFrom != "" && (!inside || login.Command != "" || !ledger.SameHolder(g.Grant, login.Grant))
	})
}

// grantOfProcess returns the grant in whose systemd unit a process runs. The process's cgroup path is not enough,
// because an account with a systemd user manager can create cgroups with any name. So it also checks that the real
// unit's cgroup contains the pid.
func (a *Agent) grantOfProcess(p *system.Peer) (g ledger.Grant, inside bool) {
	stem, session, err := system.GrantOfProcess(p.PID)
	if err != nil || stem == "" {
		return g, false
	}
	cgroup, exists := a.cgroupOf(stem)
	pids, err := cgroup.Child(session).PIDs()
	if !exists || err != nil || !slices.Contains(pids, p.PID) {
		return g, false
	}
	return a.ledger.Lookup(stem)
}

// addLoginGrant appends the grant that the user logged in with to the grants of a sudo run (live), so that the run also
// ends when that grant does. It may append an extension of the login's grant instead. It appends nothing if that grant
// belongs to a different user.
func (a *Agent) addLoginGrant(live []ledger.Grant, login broker.Stem) []ledger.Grant {
	if a.isAmong(login, live...) {
		return live
	}
	samePerson := func(g broker.Grant) bool { return g.Person == live[0].Person }
	for _, g := range a.ledger.FindAmong(a.openGrants.forHolder(live[0].Account), samePerson) {
		if a.isAmong(login, g) && (live[0].SudoFrom != "" || g.OpensOwn(live[0].Account)) {
			return append(live, g)
		}
	}
	return live
}
