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

// This file holds the one way in which a process leaves its grant's unit. If the DHCP client were killed, the host would
// lose its address when the lease runs out, and not even break-glass could reach it.

// daemonsOf returns the daemons that will end with a session. If its grant gives all of root, whose holder could start a
// service anyway, a DHCP client is handed to the system instead.
func (a *Agent) daemonsOf(ctx context.Context, s system.Session, all daemons.Processes) []system.Stat {
	g, _ := a.ledger.Lookup(s.AllowedBy()) // an unknown grant gives nothing
	givesRoot := slices.Contains(g.Accounts, "root") || slices.ContainsFunc(g.Sudo, policy.IsFullRoot)
	return slices.DeleteFunc(all.Daemons(s.Process.PID), func(daemon system.Stat) bool {
		return givesRoot && a.handOver(ctx, all.DHCPClient(daemon), s.Stem.Unit())
	})
}

// keepCustodiansDHCPClients does the same for break-glass sessions.
func (a *Agent) keepCustodiansDHCPClients(ctx context.Context) {
	units, _ := filepath.Glob(a.config.BreakglassCgroups) // the pattern is valid
	for _, unit := range units {
		all := daemons.Read(system.Cgroup{Dirs: []string{unit}})
		for _, daemon := range all.Daemons() {
			a.handOver(ctx, all.DHCPClient(daemon), filepath.Base(unit))
		}
	}
}

// handOver reports whether there is a DHCP client, and it has left its unit.
func (a *Agent) handOver(ctx context.Context, client []int, from string) bool {
	if len(client) == 0 {
		return false
	}
	if err := expiry.HandOverDHCPClient(ctx, client); err != nil {
		a.log.Error("cannot hand the DHCP client to the system; trying again", "from", from, "error", err)
		return false
	}
	a.log.Warn("handed the DHCP client to the system, so that the host keeps its address", "from", from, "pids", client)
	return true
}
