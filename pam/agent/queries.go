package agent

import (
	"os"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system"
)

// This file holds the read-only queries for reports, metrics and pim-ssh sudo. None of them can start a session.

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

// OpenGrants returns the number of grants that are set up on this host and have not ended.
func (a *Agent) OpenGrants() (n int) {
	for _, g := range a.ledger.Find(func(broker.Grant) bool { return true }) {
		if open, _ := a.windows.state(g.Stem); open != nil {
			n++
		}
	}
	return n
}

// LimitsUsed returns how close the agent is to each of its capacity limits, by name. 0 means unused, and 1 means full.
func (a *Agent) LimitsUsed() map[string]float64 {
	return map[string]float64{"ends": a.ledger.EndsUsed(),
		"session_connections": float64(a.sessions.connectionCount()) / float64(a.maxConnections)}
}

// SudoGrantOf finds the grant that an entry in sudo's log belongs to, given the account that ran sudo and the time. It
// picks the first valid grant that gives the account sudo rules. The log is read with a delay, so grants that have
// ended since then count too.
//
// It returns false if there is no such grant, or if several users have one, as can happen with a shared account.
func (a *Agent) SudoGrantOf(name string, at statement.Time) (broker.Stem, bool) {
	host := a.ledger.Host()
	fits := func(g broker.Grant) bool {
		return string(g.SudoCaller()) == name && len(g.Sudo) > 0 && hostverify.CheckHost(g, host) == nil
	}
	found := a.ledger.Find(fits)

	for _, stem := range a.ledger.Stems() {
		g, _ := a.ledger.Lookup(stem)
		// The ledger leaves a grant's account name blank until the agent has checked it. After a restart, that never
		// happens for grants that have already ended. So use the unchecked name, which is safe because the result is
		// only for a report.
		if g.Claim != nil && !g.IsClaimChecked {
			g.Grant = *g.Claim
		}
		if g.Refused == nil && g.Tombstone != nil && g.From <= at && at <= min(g.Until, g.Tombstone.At) && fits(g.Grant) {
			found = append(found, g)
		}
	}

	// Prefer grants that had started when sudo ran. If there are none, keep the later grants, because the host's clock
	// may be behind.
	if hadBegun := lists.Drop(found, func(g ledger.Grant) bool { return g.From > at }); len(hadBegun) > 0 {
		found = hadBegun
	}
	if len(found) == 0 || slices.ContainsFunc(found, func(g ledger.Grant) bool { return !ledger.SameHolder(g.Grant, found[0].Grant) }) {
		return "", false
	}

	// Prefer a grant that was still active after the second in which sudo ran. Times are in whole seconds, so a grant
	// that ended in that same second may have ended just before sudo ran.
	lasted := slices.IndexFunc(found, func(g ledger.Grant) bool { return g.Tombstone == nil || g.Tombstone.At > at })
	return found[max(0, lasted)].Stem, true
}

// CheckSudoCaller returns the uid of a process's account. If sudo would refuse the process under every grant, it
// returns the reason and a command to try.
func (a *Agent) CheckSudoCaller(account string, p *system.Peer) (uid uint32, hint string, err error) {
	c, err := a.sudoCaller(account, p)
	if err != nil {
		return 0, "", err
	}
	hint, err = a.ledger.CheckCaller(c.account, c.uid, p.PID)
	return c.uid, hint, err
}

// MaySudo reports whether an account may run sudo now under an open grant whose rules satisfy fit. If a matching grant
// cannot be used, it returns the reason. The result is advisory, because sudo asks again through PAM.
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
