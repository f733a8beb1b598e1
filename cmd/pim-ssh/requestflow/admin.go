package requestflow

import (
	"pim-ssh/broker/client"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// This file handles admin roles, which make their holder an operator or an auditor.

// warnOfHiddenActivity warns if the user may not see a grant's logins and commands, because the grant would otherwise
// look unused. That affects users who see the grant only because they can revoke it.
func warnOfHiddenActivity(c *cli.Connection, r client.Request) {
	doc := c.Policy()
	holder := fsm.Signer{Person: r.Person, SignIn: r.SignedIn}
	me := fsm.Signer{Person: c.Person(), SignIn: doc.SignInOf(c.Person())}
	role, eligible := doc.AdminRoleFor(c.Person(), statement.Auditor, statement.Operator)
	if eligible && !fsm.MaySeeActivity(doc, holder, r.Role, me) {
		c.Term.Warn(`logins and commands are not shown; to see them, run: pim-ssh request %s --why "…"`, role)
	}
}
