package agent

import (
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/system"
)

// A grant's sudo rules work from one account: the holder's own, or the shared account that the role names in
// sudo_from. In a shared account the uid does not say who calls. The unit in which the caller runs does.

// keepCallersGrants drops the grants that give a shared account sudo to somebody else than the caller. The caller is
// the holder of the grant in whose unit the process runs. That may be another of their grants, because ssh cannot know
// which one a login will need.
func (a *Agent) keepCallersGrants(live []ledger.View, r verdict, name statement.Account,
	p *system.Peer) ([]ledger.View, verdict) {
	if !slices.ContainsFunc(live, func(v ledger.View) bool { return v.SudoFrom != "" }) {
		return live, r
	}
	login, inside := a.grantOfProcess(p)
	live = slices.DeleteFunc(live, func(v ledger.View) bool {
		return v.SudoFrom != "" && (!inside || v.Person != login.Person)
	})
	if len(live) == 0 {
		return nil, deny(fmt.Errorf("sudo from %s works only in a login of somebody whose grant gives it", name),
			a.suggestCommand(name, ""))
	}
	r.grant = live[0].Stem
	return live, r
}

// grantOfProcess returns the grant in whose unit a process runs. It asks the unit's own cgroup too, because an account
// with a user manager can give its cgroups any name.
func (a *Agent) grantOfProcess(p *system.Peer) (g broker.Grant, inside bool) {
	stem, session, err := system.GrantOfProcess(p.PID)
	if err != nil || stem == "" {
		return g, false
	}
	cgroup, exists := a.cgroupOf(stem)
	if pids, err := cgroup.Child(session).PIDs(); !exists || err != nil || !slices.Contains(pids, p.PID) {
		return g, false
	}
	a.Ledger.RLock()
	defer a.Ledger.RUnlock()
	if e := a.Ledger.Entries[stem]; e != nil {
		return e.Grant, true
	}
	return g, false
}

// addLoginGrant adds to the grants of a sudo run from a shared account the same person's grant under which the login
// runs, or the extension that carries it. The run then ends with either.
func (a *Agent) addLoginGrant(live []ledger.View, login broker.Stem) []ledger.View {
	if live[0].SudoFrom == "" || a.isAmong(login, live) {
		return live
	}
	held := slices.Values(a.openings.ForAccount(live[0].Account))
	for _, v := range a.Ledger.Filter(held, func(g broker.Grant) bool { return g.Person == live[0].Person }) {
		if a.isAmong(login, []ledger.View{v}) {
			return append(live, v)
		}
	}
	return live
}

// explainSudoCaller replaces a refusal if the caller runs under a grant whose sudo rules work from another account.
func (a *Agent) explainSudoCaller(r verdict, name statement.Account, p *system.Peer) verdict {
	v, inside := a.grantOfProcess(p)
	if !inside || len(v.Sudo) == 0 || v.SudoCaller() == name || !a.isGrantOnly(name) {
		return r
	}
	r = deny(fmt.Errorf("the sudo rules of %s work from the account %s, not from %s", v.Role, v.SudoCaller(), name),
		fmt.Sprintf("ssh %s@%s", v.SudoCaller(), a.Host().Name))
	r.grant = v.Stem
	return r
}
