package ssh

import (
	"context"
	"slices"
	"strings"

	"pim-ssh/cmd/pim-ssh/cli"
)

// destinations completes [ACCOUNT@]HOST: host names, and the logins of the grants that are saved on this computer.
func destinations(ctx context.Context, c *cli.Connection, typed string) []string {
	account, name := splitLogin(typed)
	if account != "" {
		hosts := cli.Hosts(ctx, c, name)
		for i, host := range hosts {
			hosts[i] = account + "@" + host
		}
		return hosts
	}
	logins := savedLogins(c)
	if slices.ContainsFunc(logins, func(login string) bool { return strings.HasPrefix(login, typed) }) {
		// The user may be typing an account name, so do not ask the brokers for host names.
		return append(logins, c.SavedHostNames(name)...)
	}
	return append(logins, cli.Hosts(ctx, c, name)...)
}

// savedLogins returns ACCOUNT@HOST for each account and host of the saved grants, sorted.
func savedLogins(c *cli.Connection) []string {
	// A completion has no way to show an error.
	grants, _ := c.Grants.Saved()
	var logins []string
	for _, r := range grants {
		for _, name := range c.Grants.HostsOf(*r.Grant) {
			for _, account := range r.Grant.Logins() {
				logins = append(logins, string(account)+"@"+string(name))
			}
		}
	}
	slices.Sort(logins)
	return slices.Compact(logins)
}
