package agent

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/system"
)

// A grant's sudo rules work from one account: the holder's own, or the shared account that the role names in sudo_from.
// In a shared account the uid does not identify the user, so the agent uses the unit in which the caller runs.

// keepCallersGrants drops other users' grants for sudo from a shared account. The caller is the holder of the grant in
// whose unit the process runs. That may be another of their grants, because ssh cannot know which one a login will
// need.
func (a *Agent) keepCallersGrants(live []ledger.Grant, p *system.Peer) []ledger.Grant {
	if !slices.ContainsFunc(live, func(g ledger.Grant) bool { return g.SudoFrom != "" }) {
		return live
	}
	login, inside := a.grantOfProcess(p)
	return slices.DeleteFunc(live, func(g ledger.Grant) bool {
		return g.SudoFrom != "" && (!inside || !ledger.SameHolder(g.Grant, login.Grant))
	})
}

// grantOfProcess returns the grant in whose unit a process runs. It asks the unit's own cgroup too, because an account
// with a user manager can give its cgroups any name.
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

// addLoginGrant adds the same user's grant for the login in which sudo runs, or an extension of that grant. The run
// then ends with whichever grant ends first.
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
