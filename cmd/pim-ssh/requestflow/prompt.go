package requestflow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"unicode/utf8"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/openssh"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// This file prompts for the missing parts of a request, both under plain ssh and in pim-ssh request. An empty answer
// results in term.ErrNoChoice.

// OfferRequest lets a user who runs ssh without a grant choose a role and request it. It is an openssh.RequestFunc.
func OfferRequest(ctx context.Context, c *cli.Connection, host client.Host, roles []statement.RoleName, pending *client.Request) error {
	roles = slices.DeleteFunc(roles, func(name statement.RoleName) bool {
		return !openssh.IsEligibleOn(c, name, host) && !SSOMayMakeEligible(c, name)
	})
	role, err := ChooseRole(ctx, c, roles, pending)
	if err != nil {
		return err
	}

	flags := RequestFlags{Prompts: true}
	flags.offersEmergency = slices.ContainsFunc(roles, func(name statement.RoleName) bool { return c.Policy().Roles[name].Emergency })
	if pending != nil {
		if role == pending.Role {
			return resume(ctx, c, *pending, flags)
		}
		warnStillOpen(c, *pending)
	}
	return RequestRole(ctx, c, role, RoleScope{Names: []statement.HostName{host.Token.Name}}, flags)
}

// maxRoleChoices is how many roles fit on a screen of 24 rows with the question.
const maxRoleChoices = 20

// RequestAnyRole is pim-ssh request without an argument.
func RequestAnyRole(ctx context.Context, env *cli.Env, flags RequestFlags) error {
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	if err := c.WithSignIn(ctx, c.CheckCanSign); err != nil {
		return err
	}

	var roles []statement.RoleName
	for name := range c.Policy().Roles {
		if c.Policy().Eligible(c.Person(), name) || SSOMayMakeEligible(c, name) {
			roles = append(roles, name)
		}
	}
	if len(roles) == 0 || len(roles) > maxRoleChoices {
		return cli.Usage("pim-ssh roles", "a role is required; you have %d to choose from", len(roles))
	}

	role, err := ChooseRole(ctx, c, roles, nil)
	if err != nil {
		return err
	}
	return RequestRole(ctx, c, role, RoleScope{}, flags)
}

// ChooseRole asks which role to request, unless the choice is obvious. It lists emergency roles last, and never picks
// one automatically.
func ChooseRole(ctx context.Context, c *cli.Connection, roles []statement.RoleName, pending *client.Request) (statement.RoleName, error) {
	doc := c.Policy()
	var ordinary, emergency []statement.RoleName
	slices.Sort(roles)
	for _, name := range roles {
		if doc.Roles[name].Emergency {
			emergency = append(emergency, name)
		} else {
			ordinary = append(ordinary, name)
		}
	}

	if len(roles) == 0 {
		return "", term.ErrNoChoice
	}
	if len(ordinary) == 1 && emergency == nil && pending == nil {
		return ordinary[0], nil
	}

	roles = append(ordinary, emergency...)
	var choices []string
	for _, name := range roles {
		about := "approvals: " + requestview.ShortApprovals(doc, name, c.Person())
		switch {
		case doc.Roles[name].Emergency:
			about = "EMERGENCY: no approval; raises an alert and is reviewed"
		case pending != nil && pending.Role == name:
			about = "keep waiting for " + cli.ShortID(pending.ID())
		case SSOMayMakeEligible(c, name):
			about = "if your SSO groups allow it; " + about
		}
		choices = append(choices, fmt.Sprintf("%-14s  %s", name, about))
	}

	chosen, err := c.Term.Choose(ctx, "Request which role? (to cancel, press Enter)", choices)
	return roles[chosen], err
}

// promptForDetails asks for a reason and a ticket until the role accepts them.
func promptForDetails(ctx context.Context, c *cli.Connection, body statement.Request) (_ statement.Request, err error) {
	role := c.Policy().Roles[body.Role]
	reason := "a reason (to cancel, press Enter)"
	if role.ReasonLeast > 1 {
		reason = fmt.Sprintf("a reason of at least %d characters", role.ReasonLeast)
	}

	for utf8.RuneCountInString(body.Reason) < max(role.ReasonLeast, 1) {
		body.Reason, err = askFor(ctx, c, "To request %s for %s, enter %s", shortSubject(body), body.Duration.Text(), reason)
		if err != nil {
			return body, err
		}
	}

	for !role.TicketFits(body.Ticket) {
		if body.Ticket, err = askFor(ctx, c, "Enter a ticket that matches %s", role.Ticket); err != nil {
			return body, err
		}
	}
	return RefreshTimestamps(c, body)
}

func askFor(ctx context.Context, c *cli.Connection, format string, args ...any) (string, error) {
	answer, err := c.Term.Ask(ctx, fmt.Sprintf(format, args...))
	if answer == "" {
		return "", cmp.Or(err, term.ErrNoChoice)
	}
	return answer, err
}

// shortSubject formats a request's role and hosts, as in "db-admin@db1". If there are many hosts, it gives only their
// number, as in "db-admin on 40 hosts".
func shortSubject(r statement.Request) string {
	if len(r.Hosts) > cli.FewHosts {
		return fmt.Sprintf("%s on %d hosts", r.Role, len(r.Hosts))
	}
	return cli.RoleAndScope(r.Role, r.Hosts, r.Labels)
}
