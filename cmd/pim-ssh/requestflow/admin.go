package requestflow

import (
	"context"

	"pim-ssh/broker/client"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// This file handles admin roles, which make their holder an operator or an auditor.

func draftAdminRequest(ctx context.Context, c *cli.Connection, role statement.RoleName, where RoleScope, flags RequestFlags) (statement.Request, error) {
	if !where.isEmpty() {
		return statement.Request{}, cli.Usage("pim-ssh request "+string(role)+` --why "…"`,
			"%s is an admin role, so it is requested without hosts", role)
	}
	body, err := NewRequest(c, flags, role, nil)
	if err != nil {
		return body, err
	}
	return FinishDraft(ctx, c, body, nil, flags)
}

func printAdminGrant(c *cli.Connection, r client.Request) error {
	c.Term.Info("granted %s, which makes you an %s until %s", cli.ShortID(r.Grant.ID), r.Admin, grantEnd(c, r))
	printGrantTerms(c, r)
	if c.JSON() {
		return c.Term.JSON(newGrantJSON(r, c.Clock()))
	}
	c.Term.Detail("for more time: %s", requestview.ExtendCommandLine(r))
	c.Term.Info("when you are done: pim-ssh cancel %s", cli.ShortID(r.GrantID()))
	return nil
}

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
