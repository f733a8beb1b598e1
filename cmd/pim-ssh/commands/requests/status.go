package requests

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/openssh"
	"pim-ssh/cmd/pim-ssh/requestflow"
)

// StatusCommand is pim-ssh status.
func StatusCommand(env *cli.Env) *cobra.Command {
	var all, history, wait bool
	var flags requestflow.RequestFlags
	cmd := &cobra.Command{
		Use:   "status [ID]",
		Short: "show your requests and grants",
		Long: "Without an ID, this lists your pending requests and your scheduled and active grants. With an ID, it\n" +
			"shows the details of that request or grant. It also fetches the certificate of any grant that was\n" +
			"approved since you last checked, and warns of revocations that a host has not confirmed yet.",
		Example: `  pim-ssh status
  pim-ssh status --history
  pim-ssh status r-7k2mq`,
		Args:              cli.AtMostOneArg("ID", "pim-ssh status"),
		ValidArgsFunction: cli.CompleteIDs(env, requestflow.OwnOpen),
		RunE: func(cmd *cobra.Command, args []string) error {
			if history && len(args) > 0 {
				return cli.Usage("pim-ssh status --history", "--history lists all your requests, and takes no ID")
			}
			wait = wait || flags.Timeout != ""
			if wait && len(args) == 0 {
				return cli.Usage("pim-ssh status ID --wait", "name the request to wait for")
			}

			c, err := env.Connect(cmd.Context())
			if err == nil && wait {
				err = requestflow.AwaitID(cmd.Context(), c, args[0], flags)
			}
			if err != nil {
				return err
			}
			if len(args) == 1 {
				return showStatus(cmd.Context(), c, args[0])
			}
			if history {
				return requestflow.ListHistory(cmd.Context(), c)
			}
			defer c.WarnOfWaitingRevision()
			return requestflow.ListStatus(cmd.Context(), c, all)
		},
	}

	cmd.Flags().BoolVar(&all, "all", false, "include requests and grants that ended in the last hour")
	cmd.Flags().BoolVar(&history, "history", false, "list your requests of the last 90 days, with the approvers' answers")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the decision on ID, and fail unless it is granted")
	cmd.Flags().StringVar(&flags.Timeout, "timeout", "", "like --wait, but for at most this `DURATION`")
	return cmd
}

// showStatus shows one request or grant in full.
func showStatus(ctx context.Context, c *cli.Connection, id string) error {
	if summary.IsBreakglass(id) {
		return hostview.ShowBreakglass(ctx, c, id)
	}
	r, err := c.Find(ctx, id)
	if err != nil {
		return requestflow.ShowIfUnverified(ctx, c, id, err)
	}

	if c.Owns(r) {
		requestflow.CollectIfReady(ctx, c, r)
	}
	if err := requestflow.PrintInFull(ctx, c, r, id, false); err != nil {
		return err
	}
	if c.Owns(r) && r.Grant != nil {
		openssh.SuggestLogins(ctx, c, *r.Grant)
	}
	return nil
}

// ShowCommand is pim-ssh show.
func ShowCommand(env *cli.Env) *cobra.Command {
	var verifyHosts bool
	cmd := &cobra.Command{
		Use:   "show [ID]",
		Short: "show the details of a request, grant or break-glass session",
		Long: "The request and its approvals are verified against the policy on this computer. The output shows who\n" +
			"requested which role, on which hosts, for how long and why, and who approved or denied it.",
		Example: `  pim-ssh show r-7k2mq
  pim-ssh show g-7k2mq --json`,
	}
	takeID(env, cmd, "pim-ssh inbox; for grants: pim-ssh access list", requestflow.AllVisible, false,
		func(ctx context.Context, c *cli.Connection, id string) error {
			if summary.IsBreakglass(id) {
				return hostview.ShowBreakglass(ctx, c, id)
			}
			r, err := c.Find(ctx, id)
			if broker.KindOf(err) == broker.Missing {
				return showOpenReview(ctx, c, id, err)
			}
			if err != nil {
				return requestflow.ShowIfUnverified(ctx, c, id, err)
			}
			return requestflow.PrintInFull(ctx, c, r, id, verifyHosts)
		})
	cmd.Flags().BoolVar(&verifyHosts, "verify-hosts", false,
		fmt.Sprintf("verify each host's confirmation of an early end, even with over %d hosts", reader.ManyHosts))
	return cmd
}
