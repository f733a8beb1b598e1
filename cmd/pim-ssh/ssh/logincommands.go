package ssh

import (
	"context"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/cmd/pim-ssh/cli"
)

// LoginCommands returns the ssh commands that a grant allows; for a grant of sudo alone, the login in which sudo works.
func LoginCommands(env *cli.Env, g broker.Grant, hosts []statement.HostName) []string {
	var out []string
	program := Program(env)
	accounts := g.Logins()
	if len(accounts) == 0 && g.Account != "" {
		accounts = []statement.Account{g.Account}
	}
	for _, host := range hosts {
		for _, account := range accounts {
			out = append(out, program+" "+text.ShellWord(string(account)+"@"+string(host)))
		}
	}
	return out
}

// maxSuggestedLogins is how many ssh commands SuggestLogins prints for one grant.
const maxSuggestedLogins = 5

// SuggestLogins prints the ssh commands of an active grant to stderr, for a user at a terminal.
func SuggestLogins(ctx context.Context, c *cli.Connection, g broker.Grant) {
	if c.Term.Columns() == 0 || c.JSON() || g.Admin != "" || g.Phase(c.Clock()) != broker.PhaseActive {
		return
	}
	id := cli.ShortID(g.ID)
	if certificate, _ := c.Grants.Certificate(g); certificate == nil {
		c.Term.Info("to use %s on this computer, first run: pim-ssh access cert %s", id, id)
		return
	}
	hosts, moreHosts := c.HostsUnder(ctx, g, api.HostFilter{Limit: maxSuggestedLogins})
	commands := LoginCommands(c.Env, g, hosts)
	if len(commands) == 0 {
		return
	}
	c.Term.Info("to use %s, run:", id)
	for _, command := range commands[:min(len(commands), maxSuggestedLogins)] {
		// Info would double the backslash of CORP\alice in an argument, so backslashes go into the format.
		var parts []any
		for part := range strings.SplitSeq(command, `\`) {
			parts = append(parts, part)
		}
		c.Term.Info("  %s"+strings.Repeat(`\%s`, len(parts)-1), parts...)
	}
	if more := len(commands)/len(hosts)*(len(hosts)+moreHosts) - maxSuggestedLogins; more > 0 {
		c.Term.Info("  and %d more; to list them all: pim-ssh explain %s", more, id)
	}
}
