package requests

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestflow"
)

// Command is pim-ssh request.
func Command(env *cli.Env) *cobra.Command {
	var flags requestflow.RequestFlags
	cmd := &cobra.Command{
		Use:   "request [ROLE[@SCOPE]]",
		Short: "request temporary access to hosts",
		Long: "This waits until the role is granted. You can then use plain ssh until the grant expires.\n" +
			"On a terminal, it asks for what you leave out. In a pipe, the first line is the request's ID,\n" +
			"followed by the ssh commands that you can run.\n\n" +
			"SCOPE is a host, a comma-separated list of hosts, labels such as tier=db, or * for all hosts that\n" +
			"the role covers now. Labels are expanded to the hosts that match now. If the role has by_label,\n" +
			"they also cover hosts that enrol later. A role that makes you an operator or an auditor takes no\n" +
			"SCOPE.\n\n" +
			"With --at, access starts at that time, and all rules are checked again then. If the role requires\n" +
			"MFA, you are prompted for a TOTP code (or pass --totp), or your security key is used. If you already\n" +
			"have an identical pending request, this command waits for that one instead of creating another.",
		Example: "  pim-ssh request db-admin@db1 --for 1h --why \"INC-42 replica lag\"\n" +
			"  pim-ssh request web-deploy@tier=web --at 22:00 --why release --ticket REL-7",
		Args:              roleAndScope(env, &flags),
		ValidArgsFunction: completeSubject(env, eligibleRoles),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return requestflow.RequestAnyRole(cmd.Context(), env, flags)
			}
			return runRequest(cmd.Context(), env, args[0], flags)
		},
	}

	flags.Register(cmd)
	cmd.Flags().StringVar(&flags.At, "at", "", "start at this `TIME` instead of now: 22:00, 'sat 22:00', '2027-01-31 22:00' (all local) or +2h")
	return cmd
}

// roleAndScope checks that request has one argument. It recognises two common causes of a second argument: a space
// instead of the @, and a reason without quotes.
func roleAndScope(env *cli.Env, flags *requestflow.RequestFlags) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		env.OpenTerminal() // Create env.Term from the flags now, because cobra runs this check before the hook that normally does so.
		if len(args) == 0 && env.MayAsk() {
			return nil
		}
		if len(args) == 2 && !strings.Contains(args[0], "@") {
			state, _ := env.StateDir() // on error, no host counts as known
			mayContinueReason := flags.Reason != "" && !strings.Contains(flags.Reason, " ")
			if !mayContinueReason || strings.Contains(args[1], "=") || client.HasSeenHost(state, args[1]) {
				return cli.Usage("pim-ssh request "+strings.Join(args, "@"), "join the role and its hosts with an @")
			}
		}
		return cli.OneArg("ROLE[@SCOPE]", "pim-ssh roles")(cmd, args)
	}
}

func runRequest(ctx context.Context, env *cli.Env, subject string, flags requestflow.RequestFlags) error {
	role, where, err := requestflow.ParseScope(subject)
	if err != nil {
		return err
	}
	if flags.Reason == "" && !env.MayAsk() {
		return cli.Usage(fmt.Sprintf("pim-ssh request %s --why \"…\"", text.ShellLine(subject)),
			"a reason is required; approvers read it before they decide")
	}
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	return requestflow.RequestRole(ctx, c, role, where, flags)
}
