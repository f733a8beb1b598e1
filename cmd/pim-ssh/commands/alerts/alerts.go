package alerts

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/alertview"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/term"
)

// Command is pim-ssh alerts.
func Command(env *cli.Env) *cobra.Command {
	var all bool
	var why, only string
	least := string(policy.Info)
	cmd := &cobra.Command{
		Use:   "alerts",
		Short: "list and acknowledge alerts, and check notifications",
		Long:  "Without a subcommand, lists the alerts that someone has to investigate and acknowledge.",
		Example: `  pim-ssh alerts
  pim-ssh alerts --severity critical
  pim-ssh alerts ack a-4711.1 --why "she is on call this week"`,
		Args: cli.NoArgs("pim-ssh alerts ack ID --why TEXT"),
		RunE: connected(env, func(ctx context.Context, c connection, _ []string) error {
			return c.listAlerts(ctx, all, least, only)
		}),
	}

	cmd.Flags().BoolVar(&all, "all", false, "also list routine and acknowledged alerts")
	cmd.Flags().StringVar(&only, "show", "", "show in full the alert with this `ID`, or those of a rule")
	cmd.Flags().StringVar(&least, "severity", least, "list only alerts of this `SEVERITY` or higher: info, warning "+
		"or critical")
	_ = cmd.RegisterFlagCompletionFunc("severity", cobra.FixedCompletions([]string{"info", "warning", "critical"},
		cobra.ShellCompDirectiveNoFileComp)) // fails only for an unknown flag

	ack := &cobra.Command{
		Use:   "ack ID|RULE|all…",
		Short: "acknowledge alerts by ID, or all open alerts of a rule",
		Example: `  pim-ssh alerts ack a-4711.1 --why "she is on call this week"
  # All open alerts of one rule
  pim-ssh alerts ack unusual_hour --why "planned night maintenance"`,
		Args: cli.SomeArgs("ID", "pim-ssh alerts"),
		RunE: connected(env, func(ctx context.Context, c connection, names []string) error {
			return c.acknowledge(ctx, names, why)
		}),
	}
	cli.RequireWhy(ack, env, &why)
	cmd.AddCommand(ack, notifyCommand(env))
	return cmd
}

var tones = map[policy.Severity]term.Tone{policy.Warning: term.Waiting, policy.Critical: term.Danger}

func (c connection) listAlerts(ctx context.Context, all bool, least, only string) error {
	severity, err := policy.ParseSeverity(least)
	if err != nil {
		return cli.Usage("--severity warning", "%v", err)
	}

	alerts, err := auditquery.Alerts(ctx, c.brokers, all)
	alerts = slices.DeleteFunc(alerts, func(a alert.Alert) bool {
		return !a.Severity.AtLeast(severity) || (only != "" && !isNamed(a, only))
	})
	if err == nil && only != "" && len(alerts) == 0 {
		return cli.Missing("pim-ssh alerts --all", "no open alert has the id or rule %s", only)
	}
	if err != nil || c.JSON() {
		return cmp.Or(err, c.Term.JSONLines(alerts))
	}

	if c.Term.ShortResults() && !all && only == "" && len(alerts) > 1 {
		c.printMostUrgent(alerts)
	} else {
		c.printInFull(alerts)
	}
	if len(alerts) > 0 && !all {
		c.Term.Info("after you have investigated: pim-ssh alerts ack ID --why TEXT")
	}

	// Hosts that have gone silent report nothing, so the audit log has no alerts for them. Check them separately.
	refusing := policy.Warning.AtLeast(severity) && hostview.WarnOfRefusingHosts(ctx, c.Connection)
	if len(alerts) == 0 && !refusing {
		c.Term.Info("no alerts")
	}
	return nil
}

// maxRows is the maximum number of alerts in the table. It is chosen so that the table, the hints and the warnings
// about hosts fit on a screen of 24 rows.
const maxRows = 15

// printMostUrgent prints one row for each of the most severe alerts, the newest first.
func (c connection) printMostUrgent(alerts []alert.Alert) {
	var rows [][]term.Cell
	for _, severity := range []policy.Severity{policy.Critical, policy.Warning, policy.Info} {
		for _, a := range slices.Backward(alerts) {
			if a.Severity == severity && len(rows) < maxRows {
				text := strings.TrimPrefix(c.ruleOf(a)+": ", ": ") + c.Term.LocalTimes(a.Text)
				rows = append(rows, []term.Cell{{Text: a.ID.String()}, {Text: string(severity), Tone: tones[severity]},
					c.TimeCell(a.At, ""), {Text: cmp.Or(string(a.Host), string(a.Person), "-")}, {Text: text}})
			}
		}
	}
	c.Term.PrintTable(term.Table{Header: []string{"ID", "SEVERITY", "WHEN", "ABOUT", "ALERT"}, Rows: rows})
	c.Term.Result("%d of %d alerts; --verbose shows all in full. For one: %s", len(rows), len(alerts), c.InProfile("pim-ssh alerts --show ID"))
}

func (c connection) printInFull(alerts []alert.Alert) {
	for _, a := range alerts {
		c.Term.Result("%s  %s  %s  %s", a.ID, c.Instant(a.At), term.Cell{Text: string(a.Severity), Tone: tones[a.Severity]},
			c.ruleOf(a))
		c.Term.Result("  %s", a.Text)
		switch by := a.ClosedBy; {
		case by.Revision != 0:
			c.Term.Result("  closed by policy revision %d, event %d in the audit log", by.Revision, by.Event)
		case by.Event != 0 && !a.Routine:
			c.Term.Result("  closed by %s's review, event %d in the audit log", a.AcknowledgedBy, by.Event)
		case a.AcknowledgedBy != "":
			c.Term.Result("  acknowledged by %s", a.AcknowledgedBy)
		case a.Routine:
			c.Term.Result("  routine: nothing to acknowledge")
		default:
			c.Term.Result("  next: %s", c.InProfile(alertview.NextStep(c.Connection, a)))
		}
	}
}

// ruleOf returns the name of an alert's rule. A terminal shows "residue" only with --verbose, because the alert's text
// says the same in plain words.
func (c connection) ruleOf(a alert.Alert) string {
	if a.Rule == policy.Residue && c.Term.ShortResults() {
		return ""
	}
	return string(a.Rule)
}

func (c connection) acknowledge(ctx context.Context, names []string, why string) error {
	open, err := auditquery.Alerts(ctx, c.brokers, false)
	if err != nil {
		return err
	}
	if err := c.checkNames(ctx, open, names); err != nil {
		return err
	}
	allowed, own := c.alertsNamed(open, names)
	if len(allowed) == 0 && len(own) > 0 {
		return cli.Denied(c.wayOut(own), "%s", alertview.CannotAcknowledgeText(idsOf(own)))
	}

	ids, err := alertview.Acknowledge(ctx, c.Connection, allowed, why)
	if err != nil {
		return err
	}

	if len(own) > 0 {
		c.Term.Warn("not acknowledged: %s; %s", alertview.CannotAcknowledgeText(idsOf(own)), c.wayOut(own))
	}
	if c.JSON() {
		return c.Term.JSON(map[string]any{"acknowledged": ids})
	}
	// Show what was acknowledged. An alert may now cover more hosts than it did in the notification that the user saw.
	for _, a := range allowed {
		if slices.Contains(ids, a.ID) {
			c.Term.Info("%s  %s", a.ID, a.Text)
		}
	}
	c.Term.Info("acknowledged %s", text.Count(len(ids), "alert"))
	return nil
}

// checkNames refuses an ID or a rule that no open alert has. It accepts alerts that a review or a revision has closed,
// and informational ones, because scripts for older rules acknowledge those.
func (c connection) checkNames(ctx context.Context, open []alert.Alert, names []string) error {
	for _, name := range names {
		if slices.ContainsFunc(open, func(a alert.Alert) bool { return isNamed(a, name) }) {
			continue
		}
		all, err := auditquery.Alerts(ctx, c.brokers, true)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(all, func(a alert.Alert) bool {
			return isNamed(a, name) && (a.ClosedBy != alert.SignOff{} || (a.Routine && a.Severity == policy.Info))
		}) {
			return cli.Missing("pim-ssh alerts", "no open alert has the id or rule %s", name)
		}
		c.Term.Info("%s: nothing is left to acknowledge", name)
	}
	return nil
}

// alertsNamed finds the open alerts with the given IDs or rules. It returns those that the user may acknowledge, and
// separately those about the user, which someone else must acknowledge.
func (c connection) alertsNamed(open []alert.Alert, names []string) (allowed, own []alert.Alert) {
	for _, a := range open {
		switch {
		case !slices.ContainsFunc(names, func(name string) bool { return isNamed(a, name) }):
		case a.NeedsOtherAt(c.Policy(), c.Person(), c.Clock()):
			own = append(own, a)
		default:
			allowed = append(allowed, a)
		}
	}
	return allowed, own
}

// wayOut says how the alerts that the user must leave to others can be closed.
func (c connection) wayOut(own []alert.Alert) string {
	var until statement.Time
	for _, a := range own {
		if a.NeedsOther(c.Policy(), c.Person()) {
			return "ask another operator or auditor"
		}
		until = max(until, a.OthersUntil)
	}
	return "there was another admin until recently, so repeat this after " + c.Instant(until)
}

func idsOf(alerts []alert.Alert) (ids []statement.AlertID) {
	for _, a := range alerts {
		ids = append(ids, a.ID)
	}
	return ids
}

func isNamed(a alert.Alert, idOrRule string) bool {
	id, _, _ := strings.Cut(idOrRule, "@") // notifications append "@EPOCH" to the ID
	return a.ID.String() == id || string(a.Rule) == idOrRule || idOrRule == "all"
}

// connection is a cli.Connection together with an API client that is authenticated as its user.
type connection struct {
	*cli.Connection
	brokers *api.Client
}

func connected(env *cli.Env,
	run func(context.Context, connection, []string) error) func(*cobra.Command, []string) error {
	return env.Connected(func(ctx context.Context, c *cli.Connection, args []string) error {
		brokers, err := c.API(ctx)
		if err != nil {
			return err
		}
		return run(ctx, connection{c, brokers}, args)
	})
}
