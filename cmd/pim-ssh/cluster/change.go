package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Command is pim-ssh cluster.
func Command(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "cluster", Short: "show, change, back up and restore the cluster of brokers"}
	cmd.AddCommand(statusCommand(env), addCommand(env), removeCommand(env), rulesCommand(env), backupCommand(env),
		restoreCommand(env))
	return cli.Group(cmd)
}

// changeFlags are those of add, remove and rules, and their argument.
type changeFlags struct {
	change   statement.ClusterChange
	name     string
	disk     string
	watching bool
	rules    string
	why      string
	yes      bool
}

func addCommand(env *cli.Env) *cobra.Command {
	flags := changeFlags{change: statement.AddBroker}
	cmd := &cobra.Command{
		Use:   "add NAME --disk DISK",
		Short: "add a broker that the policy lists to the cluster, with its present disk",
		Long: "Signs that broker NAME, with this disk and no other, is a member of the cluster. pim-brokerd join on\n" +
			"that broker prints the command to type. The broker first copies the record, and votes once it has all\n" +
			"of it.",
		Example:           "  pim-ssh cluster add b4 --disk 1f2e3d4c5b6a79880f1e2d3c4b5a6978",
		Args:              cli.OneArg("NAME", "pim-ssh cluster add b4 --disk DISK"),
		ValidArgsFunction: completeBrokers(env),
		RunE:              flags.run(env, func(f *changeFlags, name string) { f.name = name }),
	}
	cmd.Flags().StringVar(&flags.disk, "disk", "", "the `DISK` that pim-brokerd join printed there: 32 hex digits")
	cmd.Flags().BoolVar(&flags.watching, "watching", false, "add it as a non-voter: it replicates and serves, and never votes")
	flags.register(cmd, false)
	return cmd
}

func removeCommand(env *cli.Env) *cobra.Command {
	flags := changeFlags{change: statement.RemoveBroker}
	cmd := &cobra.Command{
		Use:   "remove NAME",
		Short: "remove a broker from the cluster; its present disk can never rejoin",
		Long: "Signs that broker NAME leaves the cluster. Its present disk can never rejoin. To replace a lost or\n" +
			"damaged disk: run this, then pim-brokerd quarantine and pim-brokerd join on the broker, then pim-ssh\n" +
			"cluster add.",
		Args:              cli.OneArg("NAME", "pim-ssh cluster remove b3"),
		ValidArgsFunction: completeBrokers(env),
		RunE:              flags.run(env, func(f *changeFlags, name string) { f.name = name }),
	}
	flags.register(cmd, true)
	return cmd
}

func rulesCommand(env *cli.Env) *cobra.Command {
	flags := changeFlags{change: statement.SetRulesVersion}
	cmd := &cobra.Command{
		Use:   "rules [N]",
		Short: "print the rules that brokers decide under, or raise them once every broker is upgraded",
		Long: "Without N: which rules are in force, and which each broker supports. With N: signs that all brokers\n" +
			"decide under rules N from now on. There is no way back: an older pim-brokerd stops then.",
		Args: cli.AtMostOneArg("N", "pim-ssh cluster rules 5"),
		RunE: flags.run(env, func(f *changeFlags, rules string) { f.rules = rules }),
	}
	flags.register(cmd, true)
	return cmd
}

func (flags *changeFlags) register(cmd *cobra.Command, asks bool) {
	cmd.Flags().StringVar(&flags.why, "why", "", "a reason, in a `TEXT` that stays in the record")
	if asks {
		cmd.Flags().BoolVarP(&flags.yes, "yes", "y", false, "do not ask")
	}
}

func (flags *changeFlags) run(env *cli.Env, set func(*changeFlags, string)) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return showRules(cmd.Context(), env)
		}
		set(flags, args[0])
		return change(cmd.Context(), env, *flags)
	}
}

// completeBrokers completes the brokers that the pinned policy lists.
func completeBrokers(env *cli.Env) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		c, err := env.Offline()
		if err != nil || len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		var found []cobra.Completion
		for _, name := range slices.Sorted(maps.Keys(c.Policy().Brokers)) {
			found = append(found, cobra.CompletionWithDesc(string(name), c.Policy().Brokers[name].Address))
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// body parses what was typed.
func (flags changeFlags) body() (statement.Cluster, error) {
	body := statement.Cluster{Action: flags.change, Watching: flags.watching, Reason: flags.why}
	var err error
	if flags.change == statement.SetRulesVersion {
		if body.Rules, err = strconv.Atoi(flags.rules); err != nil || body.Rules < 2 {
			return body, cli.Usage("pim-ssh cluster rules", "rules %.20q: want a number of at least 2", flags.rules)
		}
		return body, nil
	}
	if body.Broker, err = statement.ParseBrokerName(flags.name); err != nil {
		return body, cli.Usage("pim-ssh cluster status", "%v", err)
	}
	if flags.change == statement.AddBroker {
		if body.Disk, err = statement.ParseDisk(flags.disk); err != nil {
			return body, cli.Usage("on "+flags.name+": pim-brokerd join prints the whole line", "%v", err)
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
	Index  uint64                  `json:"index"`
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
	if !c.Policy().Operator(c.Person()) {
		return cli.Denied("ask one of: "+cli.List(c.Policy().Operators), "you are not an operator")
	}
	if body.Action == statement.RemoveBroker {
		if body.Disk, err = diskOf(ctx, c, body.Broker); err != nil {
			return err
		}
	}
	if err := confirmChange(ctx, c, body, flags.yes || body.Action == statement.AddBroker); err != nil {
		return err
	}
	if body.Head, err = c.Head(statement.KindCluster, client.FilingLife); err != nil {
		return err
	}
	answer, err := c.Submit(ctx, body)
	if err != nil {
		return err
	}
	return printChange(c, body, answer)
}

// diskOf returns the disk with which a broker is a member; "" is the one it was founded with. Where the broker that
// answers shows another disk, the other brokers refuse the statement, because no member has that disk.
func diskOf(ctx context.Context, c *cli.Connection, name statement.BrokerName) (statement.Disk, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return "", err
	}
	shown, err := brokers.Cluster(ctx)
	if err != nil {
		return "", err
	}
	for _, b := range shown.Brokers {
		switch {
		case b.Name != name:
		case b.Membership == api.MembershipListed || b.Membership == api.MembershipRemoved:
			return "", cli.Missing("pim-ssh cluster status", "%s is not a member of the cluster", name)
		case b.Founding:
			return "", nil
		default:
			return b.Disk, nil
		}
	}
	return "", cli.Missing("pim-ssh cluster status", "there is no broker %s%s", name,
		cli.DidYouMean(string(name), names(shown)))
}

func names(shown api.Cluster) []string {
	var all []string
	for _, b := range shown.Brokers {
		all = append(all, string(b.Name))
	}
	return all
}

// confirmChange asks, unless --yes was typed: removals and new rules cannot be taken back.
func confirmChange(ctx context.Context, c *cli.Connection, body statement.Cluster, yes bool) error {
	if yes {
		return nil
	}
	card := term.Card{Title: "remove " + string(body.Broker), Fields: []term.Field{
		{Label: "disk", Lines: []string{diskText(body.Disk)}},
		{Label: "then", Lines: []string{"that disk can never rejoin; the broker may join again with a new disk"}}}}
	if body.Action == statement.SetRulesVersion {
		card = term.Card{Title: fmt.Sprintf("rules %d", body.Rules), Fields: []term.Field{
			{Label: "then",
				Lines: []string{"every broker decides under them; an older pim-brokerd stops, and there is no way back"}}}}
	}
	return c.Confirm(ctx, card)
}

func diskText(disk statement.Disk) string {
	if disk == "" {
		return "the one it was founded with"
	}
	return string(disk)
}

func printChange(c *cli.Connection, body statement.Cluster, answer api.Answer) error {
	if c.JSON() {
		return c.Term.JSON(changeJSON{body.Action, body.Broker, body.Disk, body.Rules, answer.Index})
	}
	switch body.Action {
	case statement.AddBroker:
		c.Term.Result("%s", body.Broker)
		if body.Watching {
			c.Term.Info("added; it follows without a vote: pim-ssh cluster status")
		} else {
			c.Term.Info("added; it votes once it has the whole record: pim-ssh cluster status")
		}
	case statement.RemoveBroker:
		c.Term.Result("%s", body.Broker)
		c.Term.Info("removed; its disk can never rejoin. To add the broker again, on %s: pim-brokerd quarantine, then pim-brokerd join", body.Broker)
	default:
		c.Term.Result("%d", body.Rules)
		c.Term.Info("every broker decides under rules %d now", body.Rules)
	}
	return nil
}

// showRules prints the rules in force, and those that each broker supports.
func showRules(ctx context.Context, env *cli.Env) error {
	shown, err := readCluster(ctx, env)
	if err != nil {
		return err
	}
	newest := event.Rules
	for _, b := range shown.Brokers {
		if b.Membership != api.MembershipListed && b.Membership != api.MembershipRemoved {
			newest = min(newest, b.Rules)
		}
	}
	if env.JSON() {
		known := map[statement.BrokerName]int{}
		for _, b := range shown.Brokers {
			known[b.Name] = b.Rules
		}
		return env.Term.JSON(map[string]any{"rules": shown.Rules, "known": known})
	}
	env.Term.Result("%d", shown.Rules)
	for _, b := range shown.Brokers {
		if b.Reachable && b.Rules < event.Rules {
			env.Term.Info("%s supports rules up to %d: upgrade it before you raise the rules", b.Name, b.Rules)
		}
	}
	if newest > shown.Rules {
		env.Term.Info("every broker supports rules %d; raise them with: pim-ssh cluster rules %d", newest, shown.Rules+
			1)
	}
	return nil
}
