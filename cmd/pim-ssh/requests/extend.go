package requests

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/ssh"
)

// ExtendCommand is pim-ssh extend.
func ExtendCommand(env *cli.Env) *cobra.Command {
	var flags requestFlags
	var hosts []string
	cmd := &cobra.Command{
		Use:   "extend ID",
		Short: "request more time for a grant, keeping its sessions open",
		Long: "An extension is a request for the same role on the same hosts (or fewer) that starts when the grant\n" +
			"expires. It needs the same approvals and has the same limits as any other request.\n\n" +
			"If it is approved before the grant expires, your open sessions continue. Otherwise it expires too.",
		Example:           "  pim-ssh extend g-7k2mq --for 1h --why \"INC-42 still copying\"",
		Args:              cli.OneArg("ID", "pim-ssh status"),
		ValidArgsFunction: cli.CompleteIDs(env, ssh.OwnGrants),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runExtend(cmd.Context(), env, args[0], hosts, flags)
		},
	}
	flags.register(cmd)
	cmd.Flags().StringSliceVar(&hosts, "hosts", nil, "extend only on these `HOSTS` of the grant (comma-separated)")
	_ = cmd.RegisterFlagCompletionFunc("hosts", completeRequestedHosts(env)) // fails only for an unknown flag
	return cmd
}

func runExtend(ctx context.Context, env *cli.Env, id string, only []string, flags requestFlags) error {
	if flags.reason == "" {
		return cli.Usage(fmt.Sprintf("pim-ssh extend %s --why \"…\"", id), "a reason is required; approvers read it "+
			"before they decide")
	}
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	body, err := draftExtension(ctx, c, id, only, flags)
	if err != nil {
		return err
	}
	return submitOrResume(ctx, c, body, flags)
}

func draftExtension(ctx context.Context, c *cli.Connection, id string, only []string,
	flags requestFlags) (body statement.Request, _ error) {
	if err := c.WithSignIn(ctx, c.CheckCanSign); err != nil {
		return body, err
	}
	r, err := ssh.FindGrant(ctx, c, id)
	if err != nil {
		return body, err
	}
	if err := ssh.CheckUsable(c, r); err != nil {
		return body, err
	}
	names := r.Grant.Hosts
	if len(only) > 0 {
		if names, err = narrowHosts(ctx, c, names, requestview.HostsFilter(r, api.HostFilter{}), only); err != nil {
			return body, err
		}
	}
	hosts, err := c.HostsNamed(ctx, names...)
	if err != nil {
		return body, err
	}
	if err := signInToBeEligible(ctx, c, r.Role, flags); err != nil {
		return body, err
	}
	if err := CheckEligible(c, r.Role); err != nil {
		return body, err
	}
	body, err = newRequest(c, flags, r.Role, names)
	if err != nil {
		return body, err
	}
	if len(names) == 0 {
		body.Labels = r.Labels
	}
	body.Extends, body.At = string(r.GrantID()), r.Grant.Until
	body.Expires = min(body.Expires, r.Grant.Until)
	if body.Ticket == "" {
		body.Ticket = r.Ticket
	}
	return body, checkLimits(c, body, hosts)
}

// extendNotice is how long before a grant's window ends `status` shows the command that extends it.
const extendNotice statement.Seconds = 30 * 60

// printStartsAndEnds says when waiting grants start, and which active ones end soon.
func printStartsAndEnds(c *cli.Connection, own []client.Request) {
	now := c.Clock()
	for _, r := range own {
		if r.Grant == nil {
			continue
		}
		switch phase := r.Grant.Phase(now); {
		case phase == broker.PhaseWaiting:
			c.Term.Info("%s starts at %s, if it is still allowed then", cli.ShortID(r.GrantID()), c.Time(r.Grant.From))
		case phase == broker.PhaseActive && r.Grant.Until.Sub(now) <= extendNotice && OpenExtension(r, own, now) == nil:
			c.Term.Info("%s expires in %s; to extend it: %s", cli.ShortID(r.GrantID()), cli.RoughDuration(r.Grant.Until.Sub(now)),
				requestview.ExtendCommandLine(r))
		}
	}
}

// OpenExtension returns one of the requests that extends a grant or may still do so, or nil.
func OpenExtension(r client.Request, all []client.Request, now statement.Time) *client.Request {
	for _, other := range all {
		if other.Extends == string(r.GrantID()) && requestview.IsOpen(other, now) {
			return &other
		}
	}
	return nil
}
