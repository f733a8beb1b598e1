package requests

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

func anyRequests(ctx context.Context, c *cli.Connection) ([]client.Request, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	views, err := brokers.AllRequests(ctx)
	var found []client.Request
	for _, view := range views {
		if r, err := c.VerifyViewContext(ctx, view); err == nil {
			found = append(found, r)
		}
	}
	return found, err
}

func ownRequests(ctx context.Context, c *cli.Connection) ([]client.Request, error) {
	found, err := anyRequests(ctx, c)
	return slices.DeleteFunc(found, func(r client.Request) bool {
		return !c.Owns(r) || !IsOpen(r, c.Clock())
	}), err
}

func inboxRequests(ctx context.Context, c *cli.Connection) ([]client.Request, error) {
	found, err := anyRequests(ctx, c)
	return slices.DeleteFunc(found, func(r client.Request) bool { return CheckMayDecide(c, r) != nil }), err
}

// CompleteRoles completes the roles that the person may ask for, from the pinned policy alone.
func CompleteRoles(env *cli.Env) cobra.CompletionFunc {
	return func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
		c, err := env.Offline()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		var found []cobra.Completion
		for _, name := range cli.RoleNames(c.Policy()) {
			if c.Policy().Eligible(c.Person(), statement.RoleName(name)) {
				found = append(found, name)
			}
		}
		return found, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
}
