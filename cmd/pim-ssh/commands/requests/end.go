package requests

import (
	"context"

	"github.com/spf13/cobra"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/grants"
	"pim-ssh/cmd/pim-ssh/requestflow"
)

// CancelCommand is pim-ssh cancel.
func CancelCommand(env *cli.Env) *cobra.Command {
	var flags requestflow.EndFlags
	var yes bool
	cmd := &cobra.Command{
		Use:   "cancel [ID]",
		Short: "cancel your own request, or end your own grant early",
		Long: "A pending request is withdrawn. If it has been approved, its grant ends immediately, together with\n" +
			"its sessions and its extensions. The ID of any of them works, except that the ID of a pending\n" +
			"extension withdraws only that extension. If a host does not confirm the end, the exit code is 5.\n\n" +
			"Without an ID, you confirm at a prompt, after picking from a list if several are open.",
		Example: `  pim-ssh cancel r-7k2mq
  pim-ssh cancel g-7k2mq --why "finished early"

  # Cancel your only open request or grant
  pim-ssh cancel`,
		Args:              cli.AtMostOneArg("ID", "pim-ssh status"),
		ValidArgsFunction: cli.CompleteIDs(env, requestflow.OwnOpen),
		RunE: env.Connected(func(ctx context.Context, c *cli.Connection, args []string) error {
			if len(args) == 0 {
				return requestflow.CancelWithoutID(ctx, c, flags, yes)
			}
			return requestflow.CancelByID(ctx, c, args[0], flags)
		}),
	}

	flags.Register(cmd)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt that is shown when you give no ID")
	return cmd
}

// RevokeCommand is pim-ssh revoke.
func RevokeCommand(env *cli.Env) *cobra.Command {
	var flags requestflow.EndFlags
	cmd := &cobra.Command{
		Use:   "revoke ID",
		Short: "end another user's grant or request immediately",
		Long: "The grant ends immediately, with its sessions and its extensions. The ID of any of them works.\n" +
			"If a host does not confirm that, the exit code is 5.\n" +
			"A request that is still pending is denied.",
		Example: `  pim-ssh revoke g-7k2mq --why "INC-42 is resolved"

  # Give slow hosts two minutes to confirm
  pim-ssh revoke g-7k2mq --wait 2m`,
		Args:              cli.OneArg("ID", "pim-ssh access list"),
		ValidArgsFunction: cli.CompleteIDs(env, grants.All),
		RunE: env.Connected(func(ctx context.Context, c *cli.Connection, args []string) error {
			return requestflow.EndByID(ctx, c, statement.Revoke, args[0], flags)
		}),
	}
	flags.Register(cmd)
	return cmd
}
