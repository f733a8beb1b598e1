package agent

import (
	"context"
	"path/filepath"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/agent/daemons"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/system"
)

// This file lets a DHCP client that was started under a grant outlive that grant. No other process is ever released
// from a grant's unit. If the DHCP client were killed, the host would lose its address when the lease runs out, and not
// even break-glass could reach it.

// keepDHCPClient moves a session's DHCP client out of the grant's unit, so that it survives the grant. It does so only
// if the grant gives full root, because such a user could start a service anyway. It returns the daemons that remain in
// the session.
func (a *Agent) keepDHCPClient(ctx context.Context, s system.Session, all daemons.Processes) (remaining []system.Stat) {
	g, _ := a.ledger.Lookup(s.AllowedBy()) // if the grant is unknown, g is empty and givesRoot is false
	givesRoot := slices.Contains(g.Accounts, "root") || slices.ContainsFunc(g.Sudo, policy.IsFullRoot)
	for _, daemon := range all.Daemons(s.Process.PID) {
		hasLeft := givesRoot && a.handOver(ctx, all.DHCPClient(daemon), string(g.Stem))
		if !hasLeft {
			remaining = append(remaining, daemon)
		}
	}
	return remaining
}

// keepCustodiansDHCPClients moves any DHCP client that a break-glass session has started into a systemd scope of its
// own, so that it is not killed with the session.
func (a *Agent) keepCustodiansDHCPClients(ctx context.Context) {
	units, _ := filepath.Glob(a.config.BreakglassCgroups) // the pattern is valid
	for _, unit := range units {
		all := daemons.Read(system.Cgroup{Dirs: []string{unit}})
		for _, daemon := range all.Daemons() {
			a.handOver(ctx, all.DHCPClient(daemon), "breakglass")
		}
	}
}

// handOver moves a DHCP client's processes out of their unit. It returns false if there are none or the move fails.
func (a *Agent) handOver(ctx context.Context, client []int, from string) bool {
	if len(client) == 0 {
		return false
	}
	if err := expiry.HandOverDHCPClient(ctx, client, from); err != nil {
		a.log.Error("cannot hand the DHCP client to the system; trying again", "from", from, "error", err)
		return false
	}
	a.log.Warn("handed the DHCP client to the system, so that the host keeps its address", "from", from, "pids", client)
	return true
}
