package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// changeFlags holds the flags and the argument of cluster add, remove and rules.
type changeFlags struct {
	change   statement.ClusterChange
	name     string
	disk     string
	watching bool
	why      string
	yes      bool
	edit     cli.EditFlags
}

func addCommand(env *cli.Env) *cobra.Command {
	flags := changeFlags{change: statement.AddBroker}
	cmd := &cobra.Command{
		Use:   "add {CODE... | NAME --disk DISK}",
		Short: "add brokers to the cluster",
		Long: `Each CODE is a join code from pim-brokerd setup on a new broker; - reads them from standard input.
The command adds the brokers to policy.yaml, proposes that revision, hands it to them, and waits
until they vote. You must be a steward and an operator. If other stewards must sign the revision,
run the same command again once they have.

With NAME, add a broker that the policy already lists. First run pim-brokerd join on it, which
prints this command with the right disk ID. You must be an operator.`,
		Example: `  pim-ssh cluster add pim1.broker.b2:7443.mfrgg… pim1.broker.b3:7443.nbswy…

  # Add a broker that the policy lists, after pim-brokerd join
  pim-ssh cluster add b4 --disk 1f2e3d4c5b6a79880f1e2d3c4b5a6978`,
		Args:              cli.SomeArgs("CODE", "run pim-brokerd setup --address HOST:PORT on the new broker, which prints the join code"),
		ValidArgsFunction: completeBrokers(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "-" || slices.ContainsFunc(args, invite.HasJoinCode) {
				return addByJoinCodes(cmd.Context(), env, flags, args)
			}
			if err := cli.OneArg("NAME", "pim-ssh cluster add b4 --disk DISK")(cmd, args); err != nil {
				return err
			}
			flags.name = args[0]
			return change(cmd.Context(), env, flags)
		},
	}

	flags.edit.Add(cmd)
	cmd.Flags().StringVar(&flags.disk, "disk", "", "the `DISK` ID (32 hex digits) that pim-brokerd join printed on "+
		"that broker")
	cmd.Flags().BoolVar(&flags.watching, "watching", false, "add it as a non-voting broker, which replicates the "+
		"audit log and serves clients but never votes")
	flags.register(cmd, false)
	return cmd
}

func removeCommand(env *cli.Env) *cobra.Command {
	flags := changeFlags{change: statement.RemoveBroker}
	cmd := &cobra.Command{
		Use:   "remove NAME",
		Short: "remove a broker from the cluster",
		Long: `The broker can never rejoin with its current disk. You must be an operator.

It first warns of voters that cannot reach each other, and of hosts that reach no other broker.

To replace a broker, remove it, run pim-brokerd setup with its name on the new machine (or after
pim-brokerd quarantine on the old one), and then run pim-ssh cluster add CODE.`,
		Example:           `  pim-ssh cluster remove b3 --why "the disk failed"`,
		Args:              cli.OneArg("NAME", "pim-ssh cluster remove b3"),
		ValidArgsFunction: completeBrokers(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.name = args[0]
			return change(cmd.Context(), env, flags)
		},
	}
	flags.register(cmd, true)
	return cmd
}

func (flags *changeFlags) register(cmd *cobra.Command, asks bool) {
	cmd.Flags().StringVar(&flags.why, "why", "", "the reason, as `TEXT` that is kept in the audit log")
	if asks {
		cmd.Flags().BoolVarP(&flags.yes, "yes", "y", false, "do not ask for confirmation")
	}
}

// completeBrokers completes the names of the brokers in the saved policy.
func completeBrokers(env *cli.Env) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		c, err := env.Offline()
		if err != nil || len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		var found []cobra.Completion
		for _, name := range lists.SortedKeys(c.Policy().Brokers) {
			found = append(found, cobra.CompletionWithDesc(string(name), c.Policy().Brokers[name].Address))
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// body validates the flags, and builds the cluster change to sign.
func (flags changeFlags) body() (statement.Cluster, error) {
	body := statement.Cluster{Action: flags.change, Watching: flags.watching, Reason: flags.why}
	var err error
	if body.Broker, err = statement.ParseBrokerName(flags.name); err != nil {
		return body, cli.Usage("pim-ssh cluster status", "%v", err)
	}
	if flags.change == statement.AddBroker {
		if body.Disk, err = statement.ParseDisk(flags.disk); err != nil {
			return body, cli.Usage("run pim-brokerd join on "+flags.name+", which prints the complete command", "%v", err)
		}
	}
	return body, nil
}

// changeJSON is what add, remove and rules print with -o json.
type changeJSON struct {
	Action statement.ClusterChange `json:"action"`
	Broker statement.BrokerName    `json:"broker,omitzero"`
	Disk   statement.Disk          `json:"disk,omitzero"`
	Rules  int                     `json:"rules,omitzero"`
	Index  uint64                  `json:"index,omitzero"` // omitted if this command changed nothing
}

func change(ctx context.Context, env *cli.Env, flags changeFlags) error {
	body, err := flags.body()
	if err != nil {
		return err
	}

	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	if err := c.CheckAdmin(statement.Operator); err != nil {
		return err
	}

	if body.Action == statement.RemoveBroker {
		if body.Disk, err = diskOf(ctx, c, body.Broker); err != nil {
			return err
		}
	}
	if body.Action == statement.RemoveBroker && !flags.yes {
		if err := confirmRemoval(ctx, c, body); err != nil {
			return err
		}
	}

	answer, err := submitChange(ctx, c, body)
	if err != nil {
		return err
	}
	if body.Action == statement.AddBroker {
		warnAfterAdding(ctx, c)
	}
	return printChange(c, body, answer)
}

func submitChange(ctx context.Context, c *cli.Connection, body statement.Cluster) (answer api.Answer, err error) {
	if body.Head, err = c.Head(statement.KindCluster, client.FilingLife); err != nil {
		return answer, err
	}
	return c.Submit(ctx, body)
}

// diskOf returns the ID of a broker's storage, which the message that removes the broker must include. The ID is "" for
// a broker that founded the cluster and still has its original disk. diskOf also warns about the risks of the removal.
//
// The ID comes from whichever broker answers, and is not verified. That is safe, because the other brokers reject a
// removal with a wrong ID.
func diskOf(ctx context.Context, c *cli.Connection, name statement.BrokerName) (statement.Disk, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return "", err
	}
	shown, err := brokers.ClusterWithLinks(ctx)
	if err != nil {
		return "", err
	}

	var others []string
	for _, b := range shown.Brokers {
		if b.Name != name {
			others = append(others, string(b.Name))
			continue
		}
		if !b.IsMember() {
			return "", cli.Missing("pim-ssh cluster status", "%s is not a member of the cluster", name)
		}
		for _, warning := range removalWarnings(shown, b) {
			c.Term.Warn("warning: %s", warning)
		}
		warnOfBrokenLinks(c.Env, shown)
		warnOfStrandedHosts(ctx, c, brokers, shown, name)
		if b.Founding {
			return "", nil
		}
		return b.Disk, nil
	}
	return "", cli.Missing("pim-ssh cluster status", "no such broker: %s%s", name,
		cli.DidYouMean(string(name), others))
}

// removalWarnings returns warnings about removing a voting broker that is still running, for example that one more
// failure would then stop the cluster. The brokers do not guard against such risks. They refuse only a removal that
// would leave them without a majority right away.
func removalWarnings(shown api.Cluster, removed api.BrokerView) (warnings []string) {
	if !removed.Reachable || removed.Membership != api.MembershipVoter {
		return nil
	}

	var up, down []statement.BrokerName
	for _, b := range shown.Voters() {
		switch {
		case b.Name == removed.Name:
		case b.Reachable:
			up = append(up, b.Name)
		default:
			down = append(down, b.Name)
		}
	}

	if len(down) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s is running; check that you did not mean one that is not responding: %s",
			removed.Name, cli.List(down)))
	}
	if majority := (len(up)+len(down))/2 + 1; len(up) == majority {
		warnings = append(warnings, fmt.Sprintf("without %s, nobody can get new access if one more broker fails (%s)",
			removed.Name, cli.List(up)))
	}
	return warnings
}

// warnOfStrandedHosts warns about hosts that report that they cannot reach any of the remaining brokers.
func warnOfStrandedHosts(ctx context.Context, c *cli.Connection, brokers *api.Client, shown api.Cluster, removed statement.BrokerName) {
	hosts, err := brokers.HostStatesOf(ctx)
	if err != nil {
		c.Term.Warn("warning: cannot check which brokers the hosts reach: %v", err)
	}

	var stranded []statement.HostName
	unknown := 0
	for _, h := range hosts {
		if h.State.Reaches == nil {
			unknown++
		} else if !slices.ContainsFunc(shown.Brokers, func(b api.BrokerView) bool {
			return b.Name != removed && b.IsMember() && slices.Contains(h.State.Reaches, b.Name)
		}) {
			stranded = append(stranded, h.Host)
		}
	}

	if unknown > 0 {
		c.Term.Info("%s did not report which brokers are reachable", text.Count(unknown, "host"))
	}
	if len(stranded) > 0 {
		c.Term.Warn("warning: these hosts have not reported reaching another broker, and may get no grants or revocations "+
			"without %s; run pim-hostd doctor on them: %s", removed, cli.List(stranded))
	}
}

func confirmRemoval(ctx context.Context, c *cli.Connection, body statement.Cluster) error {
	return c.Confirm(ctx, term.Card{Title: "remove " + string(body.Broker), Fields: []term.Field{
		term.NewField("disk", cmp.Or(string(body.Disk), "the disk it was bootstrapped with")),
		term.NewField("then", "that disk can never rejoin, but the broker can join again with a new disk")}})
}

func printChange(c *cli.Connection, body statement.Cluster, answer api.Answer) error {
	if c.JSON() {
		return c.Term.JSON(changeJSON{Action: body.Action, Broker: body.Broker, Disk: body.Disk, Index: answer.Index})
	}

	c.Term.Result("%s", body.Broker)
	switch {
	case body.Action == statement.RemoveBroker:
		c.Term.Info("removed; its disk can never rejoin. To add it again, "+howToAdd, body.Broker)
	case body.Watching:
		c.Term.Info("added as a non-voting broker; check with: pim-ssh cluster status")
	default:
		c.Term.Info("added; it will start voting once it has copied the audit log; check with: pim-ssh cluster status")
	}
	return nil
}
