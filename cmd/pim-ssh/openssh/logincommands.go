package openssh

import (
	"context"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// LoginCommands returns the ssh commands that a grant allows. For a sudo-only grant, they log in to the user's personal
// account.
func LoginCommands(env *cli.Env, g broker.Grant, hosts []statement.HostName) []string {
	var out []string
	program := LoginProgram(env)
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

// SuggestLogins prints an example ssh command for using an active grant. It writes to stderr, and only if the user is
// at a terminal.
func SuggestLogins(ctx context.Context, c *cli.Connection, g broker.Grant) {
	if c.Term.Columns() == 0 || c.JSON() || g.Admin != "" || g.Command != "" || g.Phase(c.Clock()) != broker.PhaseActive {
		return
	}

	id := cli.ShortID(g.ID)
	if certificate, _ := c.Grants.Certificate(g); certificate == nil {
		c.Term.Info("to use %s on this computer, first run: pim-ssh access cert %s", id, id)
		return
	}

	hosts, _ := c.HostsUnder(ctx, g, api.HostFilter{Limit: 1})
	commands := LoginCommands(c.Env, g, hosts)
	if len(commands) == 0 {
		return
	}

	// Term.Info escapes its arguments, so an account such as CORP\alice would be printed with two backslashes. To avoid
	// that, split the command at each backslash, and put the backslashes in the format string, which is not escaped.
	parts := []any{id}
	for part := range strings.SplitSeq(commands[0], `\`) {
		parts = append(parts, part)
	}
	c.Term.Info("to use %s, run: %s"+strings.Repeat(`\%s`, len(parts)-2), parts...)
}
