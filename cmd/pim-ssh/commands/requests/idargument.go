package requests

import (
	"context"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestflow"
)

// takeID configures cmd to accept one request or grant ID, and to pass it to the run callback. The list callback
// returns the IDs to offer in shell completion, and in a menu if the user gives no ID. The hint is a command that lists
// IDs, which usage errors suggest.
//
// If runAsks is set and the list has one entry, there is no menu, because run shows the request and asks.
func takeID(env *cli.Env, cmd *cobra.Command, hint string, list func(context.Context, *cli.Connection) ([]client.Request, error),
	runAsks bool, run func(ctx context.Context, c *cli.Connection, id string) error) {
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
		if len(offered) == 1 && runAsks {
			return run(ctx, c, string(offered[0].ID()))
		}
		r, err := requestflow.ChooseRequest(ctx, c, cmd.Name(), offered)
		if err != nil {
			return err
		}
		return run(ctx, c, string(r.ID()))
	}
}
