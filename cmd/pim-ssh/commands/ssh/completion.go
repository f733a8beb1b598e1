package ssh

import (
	"context"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/openssh"
)

// destinations returns shell completions for an [ACCOUNT@]HOST argument. It offers host names, and each ACCOUNT@HOST
// that a grant saved on this computer gives access to.
func destinations(ctx context.Context, c *cli.Connection, typed string) []string {
	account, name := openssh.SplitLogin(typed)
	if account != "" {
		hosts := cli.Hosts(ctx, c, name)
		for i, host := range hosts {
			hosts[i] = account + "@" + host
		}
		return hosts
	}
	logins := savedLogins(c)
	if slices.ContainsFunc(logins, func(login string) bool { return strings.HasPrefix(login, typed) }) {
		// The text so far matches the start of a known ACCOUNT@HOST, so it may not be a host name at all. Skip the
		// query to the brokers, and add only the locally saved host names.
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
	return lists.SortedSet(logins)
}
