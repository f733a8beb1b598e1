package requests

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/grants"
	"pim-ssh/cmd/pim-ssh/requestflow"
)

// ExtendCommand is pim-ssh extend.
func ExtendCommand(env *cli.Env) *cobra.Command {
	var flags requestflow.RequestFlags
	var hosts []string
	cmd := &cobra.Command{
		Use:   "extend [ID]",
		Short: "request more time for a grant, keeping its sessions open",
		Long: "An extension is a request for the same role on the same hosts (or fewer) that starts when the grant\n" +
			"or its last extension expires. It has the same approvals and limits as any other request.\n\n" +
			"If it is approved before the grant expires, your open sessions continue. Otherwise it expires too.",
		Example: "  pim-ssh extend g-7k2mq --for 1h --why \"INC-42 still copying\"",
		PreRunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 1 && flags.Reason == "" && !env.MayAsk() {
				return cmp.Or(checkNoDuration(args...),
					cli.Usage("pim-ssh extend "+args[0]+` --why "…"`, "a reason is required; approvers read it before they decide"))
			}
			return nil
		},
	}

	takeID(env, cmd, "pim-ssh status", grants.Own, false, func(ctx context.Context, c *cli.Connection, id string) error {
		body, err := requestflow.DraftExtension(ctx, c, id, hosts, flags)
		if err == nil {
			err = requestflow.FinishDraft(ctx, c, &body)
		}
		if err != nil { // only now, because an ID can begin with 2h too
			return cmp.Or(checkNoDuration(id), err)
		}
		return requestflow.SubmitOrResume(ctx, c, body)
	})

	oneID := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := oneID(cmd, args); err != nil {
			return cmp.Or(checkNoDuration(args...), err)
		}
		return nil
	}

	flags.Register(cmd)
	cmd.Flags().StringSliceVar(&hosts, "host", nil, "extend only on these `HOSTS` of the grant (comma-separated)")
	_ = cmd.RegisterFlagCompletionFunc("host", completeRequestedHosts(env)) // fails only for an unknown flag
	return cmd
}

// checkNoDuration explains a duration that was typed without --for.
func checkNoDuration(args ...string) error {
	for i, arg := range args {
		if _, err := cli.ParseDuration(arg); err == nil {
			fixed := strings.Join(slices.Insert(slices.Clone(args), i, "--for"), " ")
			if len(args) == 1 {
				fixed = "ID " + fixed
			}
			return cli.Usage("pim-ssh extend "+fixed+` --why "…"`, "%s is a duration, which needs --for", arg)
		}
	}
	return nil
}
