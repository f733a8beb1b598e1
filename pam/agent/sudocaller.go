package agent

import (
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/grants"
	"pim-ssh/pam/proc"
	"pim-ssh/pam/units"
)

// A grant's sudo rules work from one account: the holder's own, or the shared account that the role names in
// sudo_from. In a shared account the uid does not say who calls. The unit in which the caller runs does.

// keepCallersGrants drops the grants that give a shared account sudo to somebody else than the calling process. A
// process has the grant in whose unit it runs, and that grant's extensions.
func (a *Agent) keepCallersGrants(live []grants.View, r verdict, name statement.Account,
	p *proc.Peer) ([]grants.View, verdict) {
	if !slices.ContainsFunc(live, func(v grants.View) bool { return v.SudoFrom != "" }) {
		return live, r
	}
	stem, inside := a.grantOfProcess(p)
	live = slices.DeleteFunc(live, func(v grants.View) bool {
		return v.SudoFrom != "" && !(inside && a.isAmong(stem, []grants.View{v}))
	})
	if len(live) == 0 {
		return nil, deny(fmt.Errorf("sudo from %s works only in a login under a grant that gives it", name),
			a.suggestCommand(name, ""))
	}
	r.grant = live[0].Stem
	return live, r
}

// grantOfProcess returns the grant in whose unit a process runs. It asks the unit's own cgroup too, because an account
// with a user manager can give its cgroups any name.
func (a *Agent) grantOfProcess(p *proc.Peer) (stem broker.Stem, inside bool) {
	stem, session, err := units.OfProcess(p.PID)
	if err != nil || stem == "" {
		return "", false
	}
	cgroup, exists := a.cgroupOf(stem)
	if !exists {
		return "", false
	}
	pids, err := cgroup.Child(session).PIDs()
	return stem, err == nil && slices.Contains(pids, p.PID)
}

// explainSudoCaller replaces a refusal if the caller runs under a grant whose sudo rules work from another account.
func (a *Agent) explainSudoCaller(r verdict, name statement.Account, p *proc.Peer) verdict {
	stem, inside := a.grantOfProcess(p)
	if !inside {
		return r
	}
	v, err := a.Ledger.ByStem(stem)
	if err != nil || len(v.Sudo) == 0 || v.SudoCaller() == name || !a.isGrantOnly(name) {
		return r
	}
	r = deny(fmt.Errorf("the sudo rules of %s work from the account %s, not from %s", v.Role, v.SudoCaller(), name),
		fmt.Sprintf("ssh %s@%s", v.SudoCaller(), a.Host().Name))
	r.grant = v.Stem
	return r
}
