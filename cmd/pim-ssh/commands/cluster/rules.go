package cluster

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func rulesCommand(env *cli.Env) *cobra.Command {
	var flags changeFlags
	cmd := &cobra.Command{
		Use:   "rules [N]",
		Short: "show the cluster's rules version, or raise it after an upgrade",
		Long: `The rules version selects the logic that all brokers use to decide requests, so that brokers of
different releases agree during an upgrade. Without N, show the current version and whether the
brokers support a newer one.

With N, switch all brokers to version N. Upgrade every broker first: this cannot be undone, and a
pim-brokerd that does not support N stops. You must be an operator. If the command is interrupted,
run it again.`,
		Example: `  # Show the current version
  pim-ssh cluster rules

  # Raise it after upgrading every broker
  pim-ssh cluster rules 11`,
		Args: cli.AtMostOneArg("N", "pim-ssh cluster rules 11"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return showRules(cmd.Context(), env)
			}
			target, err := strconv.Atoi(args[0])
			if err != nil || target < 2 {
				return cli.Usage("pim-ssh cluster rules", "invalid rules version %.20q: expected a number of at least 2", args[0])
			}
			return raiseRules(cmd.Context(), env, target, flags)
		},
	}
	flags.register(cmd, true)
	return cmd
}

// raiseRules brings the cluster to the target version. It succeeds without signing if the cluster is already there.
func raiseRules(ctx context.Context, env *cli.Env, target int, flags changeFlags) error {
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	if err := c.CheckAdmin(statement.Operator); err != nil {
		return err
	}
	shown, err := c.Read(ctx, (*api.Client).Cluster)
	if err != nil {
		return err
	}
	if err := checkTarget(shown, target); err != nil {
		return err
	}

	if target > shown.Rules && !flags.yes {
		if err := confirmRaise(ctx, c, shown.Rules, target); err != nil {
			return err
		}
	}
	if steps := target - shown.Rules; steps > 1 && c.Policy().OperatorSecondFactor != policy.NoFactor {
		c.Term.Info("this takes %d touches of your security key, one for each version", steps)
	}
	rules, index, err := submitRaises(ctx, c, shown.Rules, target, flags.why)
	if err != nil {
		if rules > shown.Rules {
			c.Term.Warn("the brokers have reached rules version %d; to continue, fix the error below and run: "+
				"pim-ssh cluster rules %d", rules, target)
		}
		return err
	}

	if c.JSON() {
		return c.Term.JSON(changeJSON{Action: statement.SetRulesVersion, Rules: rules, Index: index})
	}
	c.Term.Result("%d", rules)
	if rules == shown.Rules {
		c.Term.Info("rules version %d is already in effect", rules)
		return nil
	}
	c.Term.Info("all brokers now use rules version %d", rules)
	c.Term.Info("upgrade pim-ssh for auditors and the backup job: an older one cannot back up this audit log, " +
		"and may wrongly report it as FAILED")
	return nil
}

// checkTarget refuses a version that the cluster cannot reach. The brokers check only one step at a time, and would
// refuse such a version after steps that cannot be undone.
func checkTarget(shown api.Cluster, target int) error {
	if target < shown.Rules {
		return broker.Refusef(broker.Conflict, "pim-ssh cluster status",
			"rules version %d is already in effect, and the version cannot be lowered", shown.Rules)
	}
	for _, b := range shown.Brokers {
		if b.IsMember() && b.Reachable && b.Rules < target {
			return broker.Refusef(broker.Conflict, "upgrade pim-brokerd on "+string(b.Name)+" first",
				"%s runs pim-brokerd %.40s, which does not support rules version %d", b.Name, b.Version, target)
		}
	}
	return nil
}

func confirmRaise(ctx context.Context, c *cli.Connection, from, target int) error {
	return c.Confirm(ctx, term.Card{Title: fmt.Sprintf("raise the rules version from %d to %d", from, target),
		Fields: []term.Field{{Label: "then", Lines: []string{
			"all brokers use this version; an older pim-brokerd will stop, and this cannot be undone",
			"an older pim-ssh can no longer verify or back up the audit log",
		}}}})
}

// submitRaises signs one message for each version up to the target, because the brokers accept no larger step. Even on
// error, it returns the version reached, and the index of the last event that it caused.
func submitRaises(ctx context.Context, c *cli.Connection, rules, target int, why string) (reached int, index uint64, _ error) {
	for rules < target {
		answer, refusal := submitChange(ctx, c, statement.Cluster{Action: statement.SetRulesVersion, Rules: rules + 1, Reason: why})
		if refusal == nil {
			rules++
			index = answer.Index
			continue
		}
		// Another operator may have taken this step, or only the answer was lost.
		shown, err := c.Read(ctx, (*api.Client).Cluster)
		if err != nil || shown.Rules <= rules {
			return rules, index, refusal
		}
		rules = shown.Rules
	}
	return rules, index, nil
}

// showRules prints the current rules version, and which versions the brokers support.
func showRules(ctx context.Context, env *cli.Env) error {
	shown, err := readCluster(ctx, env)
	if err != nil {
		return err
	}
	newest := event.Rules
	for _, b := range shown.Brokers {
		if b.IsMember() {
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
		switch {
		case b.Reachable && b.Rules < event.Rules:
			env.Term.Info("%s supports only rules version %d and below; upgrade it before you raise the version", b.Name, b.Rules)
		case !b.Reachable && b.IsMember() && shown.Rules < event.Rules:
			env.Term.Info("%s does not answer, so it may still need an upgrade", b.Name)
		}
	}
	if newest > shown.Rules {
		env.Term.Info("all brokers support rules version %d", newest)
		env.Term.Info("first upgrade pim-ssh for auditors, operators and the backup job: an older one could no longer verify " +
			"or back up the audit log. Hosts and other users need an upgrade only for new features")
		env.Term.Info("then raise the version: pim-ssh cluster rules %d", newest)
	}
	return nil
}
