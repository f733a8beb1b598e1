package requestflow

import (
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/cli"
)

// printOwnAccountNotes tells the user about two surprises with their personal Unix account. If the role adds them to a
// Unix group, sessions that they start with that group end with the grant. If the role gives no login, they must
// already have an account on the host.
func printOwnAccountNotes(c *cli.Connection, r client.Request) {
	role := r.Under.Roles[r.Role]
	if r.Extends != "" || r.Admin != "" {
		return
	}
	if len(role.Groups) > 0 {
		c.Term.Info("logins to your own account and sudo commands that you start while you have the group %s end with "+
			"this grant, even if another one allows them; so does any other process that gets the group, such as "+
			"the monitor of a rootless container", text.Join(role.Groups, ", "))
	}
	if len(role.Accounts) == 0 && role.OwnAccount == policy.OwnAccountNone {
		c.Term.Info("this role gives no login; if you have no account on the host, it needs own_account: create or sudo_from")
	}
}
