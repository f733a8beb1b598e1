package requests

import (
	"context"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/cmd/pim-ssh/cli"
)

// printOwnAccountNotes explains how a role depends on or affects the user's own account on hosts.
func printOwnAccountNotes(c *cli.Connection, r client.Request) {
	role := r.Under.Roles[r.Role]
	if r.Extends != "" || r.Admin != "" {
		return
	}
	if len(role.Groups) > 0 {
		c.Term.Info("logins to your own account and sudo commands that you start while you have the group %s end with "+
			"this grant, even if another one allows them", text.Join(role.Groups, ", "))
	}
	if len(role.Accounts) == 0 && role.OwnAccount == policy.OwnAccountNone {
		c.Term.Info("this role gives no login; if you have no account on the host, it needs own_account: create or sudo_from")
	}
}

// whyUnusable returns the problems that hosts have reported with the account or groups of an active grant. It ignores a
// host's problem if a session has started there since.
func whyUnusable(ctx context.Context, c *cli.Connection, r client.Request) []string {
	if r.Grant.Phase(c.Clock()) != broker.PhaseActive {
		return nil
	}
	byHost := map[statement.HostName]string{}
	for _, report := range reader.NewReports(c.Client).Of(r).ReadActivity(ctx).Reports {
		switch {
		case report.Service == statement.ServiceAccounts, report.Service == statement.ServiceGroups:
			byHost[report.Host] = string(report.Host) + " reports: " + report.Why
		case report.What == statement.SessionOpened:
			delete(byHost, report.Host)
		}
	}
	return slices.Sorted(maps.Values(byHost))[:min(len(byHost), api.MaxListedHosts)]
}
