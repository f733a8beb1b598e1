package cluster

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func statusCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "show the leader, and whether each broker is up and in sync",
		Long: `BEHIND is the number of events that a broker has not received yet, and CLOCK is how far its clock is
ahead. You must be an operator, an auditor or a steward.

If the cluster is unavailable, the command shows which brokers are reachable and which to start, and
exits with status 69. It then assumes that every broker in the policy is a voter.`,
		Example: `  pim-ssh cluster status
  pim-ssh cluster status --json`,
		Args: cli.NoArgs("pim-ssh cluster status"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			shown, err := readCluster(cmd.Context(), env)
			if broker.KindOf(err) == broker.Unavailable {
				return showReachable(cmd.Context(), env, err)
			}
			if err != nil {
				return err
			}
			if err := noteEpoch(env, shown.Epoch); err != nil {
				env.Term.Warn("cannot save epoch %d for a later restore: %v", shown.Epoch, err)
			}
			if shown.Rules < event.Rules {
				env.Term.Warn("warning: rules version %d lacks the safeguards of version %d; to finish the upgrade, see: "+
					"pim-ssh cluster rules", shown.Rules, event.Rules)
			}
			return cmp.Or(printCluster(env, shown), shown.CheckClocks())
		},
	}
}

// readCluster returns the cluster as the broker that answers sees it.
func readCluster(ctx context.Context, env *cli.Env) (api.Cluster, error) {
	c, err := env.Connect(ctx)
	if err != nil {
		return api.Cluster{}, err
	}
	return c.Read(ctx, (*api.Client).ClusterWithLinks)
}

func printCluster(env *cli.Env, shown api.Cluster) error {
	if env.JSON() {
		return env.Term.JSON(shown)
	}

	table := term.Table{Header: []string{"BROKER", "STANDING", "ANSWERS", "BEHIND", "RULES", "VERSION", "CLOCK"},
		Optional: []string{"RULES", "VERSION", "CLOCK"}}
	for _, b := range shown.Brokers {
		details := term.Cells("-", "-", "-", "-")
		if b.Reachable {
			details = term.Cells(fmt.Sprint(b.Behind), fmt.Sprint(b.Rules), b.Version, fmt.Sprintf("%+d s", b.ClockAhead))
		}
		row := []term.Cell{{Text: string(b.Name)}, membershipCell(b, shown.Leader), answersCell(b.Reachable)}
		table.Rows = append(table.Rows, append(row, details...))
	}
	env.Term.PrintTable(table)

	for _, b := range shown.Brokers {
		for _, note := range notes(b) {
			env.Term.Info("%s: %s", b.Name, note)
		}
	}
	warnOfBrokenLinks(env, shown)
	if shown.Leader == "" {
		env.Term.Info("the cluster has no leader")
	}
	env.Term.Info("%d events, rules version %d (reported by %s)", shown.Events, shown.Rules, shown.AnsweredBy)
	if shown.Epoch > 0 {
		env.Term.Info("the brokers were restored from a backup (restore %d)", shown.Epoch)
	}
	return nil
}

func warnOfBrokenLinks(env *cli.Env, shown api.Cluster) {
	if broken := shown.BrokenLinks(); broken != "" {
		env.Term.Warn("warning: %s, so losing or removing another broker may stop all new access; check DNS and "+
			"firewalls between them", broken)
	}
}

// howToAdd is the advice for a broker that the policy lists, but that is not a cluster member.
const howToAdd = "run pim-brokerd setup --address HOST:PORT --name %s on a new machine, or on the old one after " +
	"pim-brokerd quarantine; then run: pim-ssh cluster add CODE"

// diskWarningDays is how many days ahead cluster status warns that a broker's disk will be full.
const diskWarningDays = 365

// notes returns the messages about a broker that an operator may need to act on.
func notes(b api.BrokerView) []string {
	var all []string
	if !b.IsMember() {
		all = append(all, fmt.Sprintf("to add it, "+howToAdd, b.Name))
	} else if !b.Reachable {
		all = append(all, fmt.Sprintf("start it; if it has moved, run: pim-ssh policy edit brokers.%s.address=HOST:PORT; "+
			"if it is lost, run: pim-ssh cluster remove %[1]s", b.Name))
	}

	if b.First > 0 {
		all = append(all, fmt.Sprintf("stores the audit log from event %d onwards; earlier events are in the archive", b.First))
	}
	if b.NotDropped != "" {
		all = append(all, "has not dropped archived events: "+b.NotDropped)
	}
	if b.DiskLow {
		all = append(all, "disk almost full")
	} else if b.DaysOfRoom != nil && *b.DaysOfRoom < diskWarningDays {
		all = append(all, fmt.Sprintf("days until its disk is full: %d", *b.DaysOfRoom))
	}
	if b.ClockAhead > event.MaxSkew || b.ClockAhead < -event.MaxSkew {
		all = append(all, "its clock differs from the other brokers' clocks; run timedatectl on it")
	}
	for _, name := range lists.SortedKeys(b.RefusedBy) {
		all = append(all, fmt.Sprintf("%s refuses its connections: %s", name, b.RefusedBy[name]))
	}
	if b.Why != "" {
		all = append(all, b.Why)
	}
	return append(all, b.DestinationProblems...)
}

// membershipCell returns the table cell for a broker's membership. Piped output keeps the old words for backward
// compatibility.
func membershipCell(b api.BrokerView, leader statement.BrokerName) term.Cell {
	cell := term.Cell{Text: string(b.Membership)}
	switch {
	case b.Name == leader:
		cell = term.Cell{Text: cell.Text + ", leads", OnTerminal: "leader", Tone: term.Bold}
	case b.Membership == api.MembershipWatching:
		cell.OnTerminal = "non-voting"
	case b.Membership == api.MembershipCatchingUp, b.Membership == api.MembershipLeaving:
		cell.Tone = term.Waiting
	case b.Membership == api.MembershipListed:
		cell.OnTerminal = "not added"
		cell.Tone = term.Faint
	case b.Membership == api.MembershipRemoved:
		cell.Tone = term.Faint
	}
	return cell
}

func answersCell(reachable bool) term.Cell {
	if reachable {
		return term.Cell{Text: "yes", Tone: term.Good}
	}
	return term.Cell{Text: "no", Tone: term.Danger}
}
