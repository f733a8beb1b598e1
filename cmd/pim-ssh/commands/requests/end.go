package requests

import (
	"context"

	"github.com/spf13/cobra"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/openssh"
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

	flags.Register(cmd, true)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt that is shown when you give no ID")
	return cmd
}

// WithdrawCommand is pim-ssh withdraw. The command still works, but the help lists pim-ssh cancel instead.
func WithdrawCommand(env *cli.Env) *cobra.Command {
	return endCommand(env, statement.Withdraw, &cobra.Command{
		Use:               "withdraw ID",
		Short:             "withdraw your own pending request",
		Long:              "pim-ssh cancel does the same, and also ends grants.",
		Example:           "  pim-ssh withdraw r-7k2mq",
		ValidArgsFunction: cli.CompleteIDs(env, requestflow.OwnOpen),
	})
}

// ReturnCommand is pim-ssh return, which cancel has replaced in the help.
func ReturnCommand(env *cli.Env) *cobra.Command {
	return endCommand(env, statement.Return, &cobra.Command{
		Use:               "return ID",
		Short:             "end your own grant early",
		Long:              endsGrantHelp + "\npim-ssh cancel does the same, and also withdraws pending requests.",
		Example:           "  pim-ssh return g-7k2mq",
		ValidArgsFunction: cli.CompleteIDs(env, openssh.OwnGrants),
	})
}

// RevokeCommand is pim-ssh revoke.
func RevokeCommand(env *cli.Env) *cobra.Command {
	return endCommand(env, statement.Revoke, &cobra.Command{
		Use:   "revoke ID",
		Short: "end another user's grant or request immediately",
		Long:  endsGrantHelp + "\nA request that is still pending is denied.",
		Example: `  pim-ssh revoke g-7k2mq --why "INC-42 is resolved"

  # Give slow hosts two minutes to confirm
  pim-ssh revoke g-7k2mq --wait 2m`,
		ValidArgsFunction: cli.CompleteIDs(env, openssh.AllGrants),
	})
}

const endsGrantHelp = "The grant ends immediately, with its sessions and its extensions. The ID of any of them works.\n" +
	"If a host does not confirm that, the exit code is 5."

// endCommand adds the flags, argument check and handler to the withdraw, return or revoke command.
func endCommand(env *cli.Env, how statement.How, cmd *cobra.Command) *cobra.Command {
	var flags requestflow.EndFlags
	flags.Register(cmd, how != statement.Withdraw)
	cmd.Args = cli.OneArg("ID", requestflow.ListHint(how))
	cmd.RunE = env.Connected(func(ctx context.Context, c *cli.Connection, args []string) error {
		return requestflow.EndByID(ctx, c, how, args[0], flags)
	})
	return cmd
}
