package requestflow

import (
	"context"
	"slices"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/openssh"
)

// OfferRequest lets a user who runs ssh without a grant choose a role and request it. It is an openssh.RequestFunc.
func OfferRequest(ctx context.Context, c *cli.Connection, host client.Host, roles []statement.RoleName, pending *client.Request) error {
	roles = RequestableOn(c, host, roles)
	role, err := ChooseRole(ctx, c, roles, pending)
	if err != nil {
		return err
	}

	var s submission
	if pending != nil && role == pending.Role {
		err = s.resume(c, *pending)
	} else {
		if pending != nil {
			warnStillOpen(c, *pending)
		}
		err = s.beginOnHost(ctx, c, role, host.Token.Name)
	}
	if err != nil {
		return err
	}

	warnOfBlockedApprovers(ctx, c, s.Request)
	if len(s.Needs) > 0 && slices.ContainsFunc(roles, func(name statement.RoleName) bool { return c.Policy().Roles[name].Emergency }) {
		c.Term.Info("if nobody answers, press Ctrl-C and run ssh again to choose the emergency role")
	}
	return s.finishOrKeep(ctx, c)
}

// beginOnHost asks for the details of a request for a role on one host, and submits it.
func (s *submission) beginOnHost(ctx context.Context, c *cli.Connection, role statement.RoleName, host statement.HostName) (err error) {
	if s.draft, err = DraftRequest(ctx, c, role, RoleScope{Names: []statement.HostName{host}}, RequestFlags{}); err != nil {
		return err
	}
	if err := promptForDetails(ctx, c, &s.draft); err != nil {
		return err
	}
	return s.beginForUser(ctx, c)
}

// RequestableOn returns those of the roles that the user may request on a host, now or after an SSO login.
func RequestableOn(c *cli.Connection, host client.Host, roles []statement.RoleName) []statement.RoleName {
	return slices.DeleteFunc(roles, func(name statement.RoleName) bool {
		return !openssh.IsEligibleOn(c, name, host) && !SSOMayMakeEligible(c, name)
	})
}
