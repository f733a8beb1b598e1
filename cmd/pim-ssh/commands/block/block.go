// Package block implements pim-ssh block and unblock, with which an operator locks out a stolen key or a user
// immediately. Package blocklist decides what to block, and submits it.
package block

import (
	"context"

	"github.com/spf13/cobra"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/cmd/pim-ssh/blocklist"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Command is pim-ssh block.
func Command(env *cli.Env) *cobra.Command {
	cmd := changeCommand(env, false, &cobra.Command{
		Use:   "block KEY|USER --why TEXT",
		Short: "block a stolen key or a user immediately",
		Long: `Brokers refuse what is blocked, and every request and grant that depends on it ends. Enforcing
hosts also refuse a blocked key for ordinary logins.

KEY is a fingerprint (SHA256:…) or a public key file. USER means all of that user's SSH keys,
passkeys and SSO sessions, including those that a waiting policy revision would add, or all jobs of
a workload identity. An SSO user is blocked by their ID at the identity provider, so a new name does
not evade the block. If they have never made a request or an approval, give that ID with --subject.

Operators and stewards can block anyone. So can users who are eligible for an operator role, without
requesting it. Every user can block their own keys. A blocker, such as the hook of an HR system, can
block any user except stewards and custodians.`,
		Example: `  pim-ssh block alice --why "INC-51 laptop stolen"
  pim-ssh block zoe@corp --why "left on 31 March"
  pim-ssh block ~/.ssh/id_ed25519.pub --why "pasted my private key into a chat"
  pim-ssh block --list`,
	})

	list := cmd.Flags().Bool("list", false, "list what is blocked")
	oneName := cmd.Args
	checkWhy := cmd.PreRunE
	block := cmd.RunE
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if *list {
			return nil
		}
		return checkWhy(cmd, args)
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if *list {
			return cli.NoArgs("pim-ssh block --list")(cmd, args)
		}
		if len(args) == 1 && args[0] == "list" && !cmd.Flags().Changed("why") {
			return cli.Usage("pim-ssh block --list", "to list what is blocked, use --list")
		}
		return oneName(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *list {
			return connected(env, listAll)(cmd, args)
		}
		return block(cmd, args)
	}
	return cmd
}

// UnblockCommand is pim-ssh unblock.
func UnblockCommand(env *cli.Env) *cobra.Command {
	return changeCommand(env, true, &cobra.Command{
		Use:   "unblock KEY|USER --why TEXT",
		Short: "unblock a key or a user (stewards only)",
		Long: `USER means all of that user's blocked keys and SSO identities. To unblock one of them only, give the
key, or --subject. A key that the policy has replaced stays blocked unless you name it.

Requests, grants and SSO sessions that the block ended are not restored, so an SSO user must then
run pim-ssh login --fresh. Stewards cannot unblock themselves.`,
		Example: `  pim-ssh unblock alice --why "INC-51 laptop found"`,
	})
}

func changeCommand(env *cli.Env, lift bool, cmd *cobra.Command) *cobra.Command {
	typed := blocklist.Change{Lift: lift}
	cmd.Args = cli.OneArg("KEY or USER", "pim-ssh "+cmd.Name()+" --help")
	cmd.Flags().StringVar(&typed.Subject, "subject", "", "only the SSO identity with this `ID`, from the provider's subject claim")
	cli.RequireWhy(cmd, env, &typed.Why)
	cmd.ValidArgsFunction = cli.CompleteFirst(env, cli.Users)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		typed.Name = args[0]
		return connected(env, func(ctx context.Context, c *cli.Connection) error {
			if !filecheck.Exists(typed.Name) {
				typed.Name = cli.SSOName(c.Policy(), typed.Name)
			}
			typed.Revisions = blocklist.CurrentAndPendingRevisions(ctx, c)
			return typed.Apply(ctx, c)
		})(cmd, args)
	}
	return cmd
}

func connected(env *cli.Env, run func(context.Context, *cli.Connection) error) func(*cobra.Command, []string) error {
	return env.Connected(func(ctx context.Context, c *cli.Connection, _ []string) error {
		defer blocklist.Save(ctx, c)
		return run(ctx, c)
	})
}
