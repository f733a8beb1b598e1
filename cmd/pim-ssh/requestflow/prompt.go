package requestflow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"unicode/utf8"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// This file prompts for the missing parts of a request, both under plain ssh and in pim-ssh request. An empty answer
// results in term.ErrNoChoice.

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
	slices.Sort(roles)
	emergency := lists.Keep(roles, func(name statement.RoleName) bool { return doc.Roles[name].Emergency })
	ordinary := lists.Without(roles, emergency...)

	if len(roles) == 0 {
		return "", term.ErrNoChoice
	}
	if len(ordinary) == 1 && len(emergency) == 0 && pending == nil {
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

// promptForHost asks on which of its hosts to request a role.
func promptForHost(ctx context.Context, c *cli.Connection, role statement.RoleName, enrolled client.FoundHosts) (where RoleScope, _ error) {
	typed, err := askFor(ctx, c, "Enter a host for %s (%s)", role, requestview.SomeHosts(enrolled))
	if err == nil {
		_, where, err = ParseScope(string(role) + "@" + typed)
	}
	return where, err
}

// promptForDetails asks for a reason and a ticket until the role accepts them, and then checks the role's other limits.
func promptForDetails(ctx context.Context, c *cli.Connection, body *Draft) (err error) {
	role := c.Policy().Roles[body.Role]
	reason := "a reason (to cancel, press Enter)"
	if role.ReasonLeast > 1 {
		reason = fmt.Sprintf("a reason of at least %d characters", role.ReasonLeast)
	}

	for utf8.RuneCountInString(body.Reason) < max(role.ReasonLeast, 1) {
		body.Reason, err = askFor(ctx, c, "To request %s for %s, enter %s", shortSubject(body.Request), body.Duration.Text(), reason)
		if err != nil {
			return err
		}
	}

	for !role.TicketFits(body.Ticket) {
		if body.Ticket, err = askFor(ctx, c, "Enter a ticket that matches %s", role.Ticket); err != nil {
			return err
		}
	}
	if err := body.RefreshTimestamps(c); err != nil {
		return err
	}
	return CheckLimits(c, *body)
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
