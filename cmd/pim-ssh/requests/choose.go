package requests

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// takeID configures cmd to accept one request or grant ID, and to pass it to the run callback. The list callback
// returns the IDs to offer in shell completion, and in a menu if the user gives no ID. The hint is a command that lists
// IDs, which usage errors suggest.
//
// If isOnly is not nil and the list has one entry, there is no menu. takeID sets *isOnly instead, and run must ask.
func takeID(env *cli.Env, cmd *cobra.Command, hint string, list func(context.Context, *cli.Connection) ([]client.Request, error),
	isOnly *bool, run func(ctx context.Context, c *cli.Connection, id string) error) {
	cmd.ValidArgsFunction = cli.CompleteIDs(env, list)
	cmd.Args = cli.AtMostOneArg("ID", hint)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 && !env.MayAsk() {
			return cli.Usage(hint, "%s takes exactly one ID", cmd.Name())
		}

		ctx := cmd.Context()
		c, err := env.Connect(ctx)
		if err != nil {
			return err
		}
		if len(args) == 1 {
			return run(ctx, c, args[0])
		}

		offered, err := list(ctx, c)
		if err != nil {
			return err
		}
		if len(offered) == 0 {
			return cli.Missing(hint, "there is nothing to %s", cmd.Name())
		}
		if len(offered) == 1 && isOnly != nil {
			*isOnly = true
			return run(ctx, c, string(offered[0].ID()))
		}
		r, err := choose(ctx, c, cmd.Name(), offered)
		if err != nil {
			return err
		}
		return run(ctx, c, string(r.ID()))
	}
}

// choose lets the user pick a request. It asks even if there is only one, because that may be a new request that the
// user has not seen.
func choose(ctx context.Context, c *cli.Connection, verb string, offered []client.Request) (client.Request, error) {
	const maxChoices = 20
	slices.SortStableFunc(offered, func(a, b client.Request) int { return cmp.Compare(b.Created, a.Created) })
	if len(offered) > maxChoices {
		c.Term.Warn("the newest %d of %d; for another, give its ID", maxChoices, len(offered))
		offered = offered[:maxChoices]
	}

	var lines []string
	for _, r := range offered {
		lines = append(lines, fmt.Sprintf("%s  %s  %s  %s │ %s", currentID(r), r.Person, requestview.StatusOf(r, c.Clock()),
			cli.RoleAndScope(r.Role, r.Hosts, r.Labels), listedReason(r)))
	}

	if len(offered) == 1 {
		c.Term.Warn("%s", term.Brief(lines[0], c.Term.Columns()))
		answer, err := c.Term.Ask(ctx, verb+" this one? [y/N]")
		return offered[0], cmp.Or(err, checkPicked(answer))
	}
	i, err := c.Term.Choose(ctx, verb+" which one?", lines)
	return offered[i], err
}

// checkPicked returns an error unless the answer picks the only request on offer.
func checkPicked(answer string) error {
	if slices.Contains([]string{"y", "yes", "1"}, strings.ToLower(answer)) {
		return nil
	}
	return term.ErrNoChoice
}
