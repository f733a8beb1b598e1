package agent

import (
	"os"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/system"
)

// What reports, metrics and pim-ssh sudo read of the agent. These answers start nothing.

// HasWindowFile reports whether an agent opened the grant since the machine started.
func (a *Agent) HasWindowFile(stem broker.Stem) bool {
	_, err := os.Lstat(a.windowFilePath(stem))
	return err == nil
}

// UnitsWithSessions returns the cgroups of the grants in whose units sessions run.
func (a *Agent) UnitsWithSessions() map[broker.Stem]system.Cgroup {
	units := map[broker.Stem]system.Cgroup{}
	for _, s := range a.sessions.list() {
		if cgroup, exists := a.cgroupOf(s.Stem); exists {
			units[s.Stem] = cgroup
		}
	}
	return units
}

// OpenGrants returns how many grants are open, and have not ended.
func (a *Agent) OpenGrants() (n int) {
	for _, g := range a.ledger.Find(func(broker.Grant) bool { return true }) {
		if open, _ := a.windows.state(g.Stem); open != nil {
			n++
		}
	}
	return n
}

// LimitsUsed returns for each limit of the agent how much of it is used, from 0 to 1.
func (a *Agent) LimitsUsed() map[string]float64 {
	return map[string]float64{"ends": a.ledger.EndsUsed(),
		"session_connections": float64(a.sessions.connectionCount()) / float64(a.maxConnections)}
}

// SudoGrantOf returns the first of an account's live grants with sudo, under which its sessions are reported. Grants
// that ended after a time count too: sudo's log is read later than it is written. It returns none for a shared account
// in which several people hold one.
func (a *Agent) SudoGrantOf(name string, at statement.Time) (broker.Stem, bool) {
	host := a.ledger.Host()
	fits := func(g broker.Grant) bool {
		return string(g.SudoCaller()) == name && len(g.Sudo) > 0 && hostverify.CheckHost(g, host) == nil
	}
	found := a.ledger.Find(fits)
	for _, stem := range a.ledger.Stems() {
		g, _ := a.ledger.Lookup(stem)
		if g.Claim != nil && !g.IsClaimChecked { // it ended under an earlier agent; only a report depends on this
			g.Grant = *g.Claim
		}
		if g.Refused == nil && g.Tombstone != nil && g.From <= at && at <= min(g.Until, g.Tombstone.At) && fits(g.Grant) {
			found = append(found, g)
		}
	}
	// One that began later counts only if there is no other: the host's clock may be behind.
	if hadBegun := slices.DeleteFunc(slices.Clone(found), func(g ledger.Grant) bool { return g.From > at }); len(hadBegun) > 0 {
		found = hadBegun
	}
	if len(found) == 0 || slices.ContainsFunc(found, func(g ledger.Grant) bool { return !ledger.SameHolder(g.Grant, found[0].Grant) }) {
		return "", false
	}
	// One that ended in that very second may have been over already.
	lasted := slices.IndexFunc(found, func(g ledger.Grant) bool { return g.Tombstone == nil || g.Tombstone.At > at })
	return found[max(0, lasted)].Stem, true
}

// CheckSudoCaller returns the uid of the account as which a process runs, or why sudo would refuse that process under
// every grant, with the next thing to type.
func (a *Agent) CheckSudoCaller(account string, p *system.Peer) (uid uint32, hint string, err error) {
	c, err := a.sudoCaller(account, p)
	if err != nil {
		return 0, "", err
	}
	hint, err = a.ledger.CheckCaller(c.account, c.uid, p.PID)
	return c.uid, hint, err
}

// MaySudo reports whether an account may start sudo now, under an open grant whose rules fit. If one fits and may start
// nothing, it says why. sudo asks again, through PAM.
func (a *Agent) MaySudo(account statement.Account, uid uint32, fit func([]policy.SudoRule) bool) (allowed bool, why error) {
	s := a.Snapshot()
	covers := func(g broker.Grant) bool { return fit(g.Sudo) && hostverify.CheckHost(g, s.Host) == nil }
	for _, g := range a.ledger.FindAmong(a.openGrants.forSudo(account, uid), covers) {
		_, why = a.timeLeft(s, g.Grant, finding.Sudo)
		if why == nil {
			return true, nil
		}
	}
	return false, why
}
