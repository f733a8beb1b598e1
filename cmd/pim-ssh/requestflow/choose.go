package requestflow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/client"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// ChooseRequest lets the user pick a request. It asks even if there is only one, because that may be a new request that the
// user has not seen.
func ChooseRequest(ctx context.Context, c *cli.Connection, verb string, offered []client.Request) (client.Request, error) {
	const maxChoices = 20
	slices.SortStableFunc(offered, func(a, b client.Request) int { return cmp.Compare(b.Created, a.Created) })
	if len(offered) > maxChoices {
		c.Term.Warn("the newest %d of %d; for another, give its ID", maxChoices, len(offered))
		offered = offered[:maxChoices]
	}

	var lines []string
	for _, r := range offered {
		what := cli.RoleAndScope(r.Role, r.Hosts, r.Labels) + " │ " + r.Reason
		if r.IsCommand() {
			what = fmt.Sprintf("%s@%s%s $ %s │ %s", r.Command.Account, r.Hosts[0], summary.WithInput(r.Command.Input), r.Command.Text, r.Reason)
		}
		lines = append(lines, fmt.Sprintf("%s  %s  %s  %s", CurrentID(r), r.Person, requestview.StatusOf(r, c.Clock()), what))
	}

	if len(offered) == 1 {
		c.Term.Warn("%s", term.Brief(lines[0], c.Term.Columns()))
		answer, err := c.Term.Ask(ctx, verb+" this one? [y/N]")
		if !slices.Contains([]string{"y", "yes", "1"}, strings.ToLower(answer)) {
			err = cmp.Or(err, term.ErrNoChoice)
		}
		return offered[0], err
	}
	i, err := c.Term.Choose(ctx, verb+" which one?", lines)
	return offered[i], err
}
