package report

import (
	"bytes"
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/event"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/audit"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Command is pim-ssh audit report.
func Command(env *cli.Env) *cobra.Command {
	var month, quarter, dir, file string
	var requireComplete bool
	cmd := &cobra.Command{
		Use:   "report",
		Short: "write a monthly or quarterly report of privileged access as HTML",
		Example: `  pim-ssh audit report
  pim-ssh audit report --month 2026-12 --out report.html
  pim-ssh audit report --quarter 2026-Q4`,
		Args: cli.NoArgs("pim-ssh audit report --month 2026-12"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if month != "" && quarter != "" {
				return cli.Usage("pim-ssh audit report --quarter "+quarter, "--month and --quarter cannot be combined")
			}
			name := cmp.Or(month, quarter, env.Clock().Std().Format("2006-01"))
			m := parseMonths(name)
			if m == nil || m.since > env.Clock() || m.since <= 0 {
				return cli.Usage("--month 2026-12, or --quarter 2026-Q4", "%q is not a month or quarter that has begun", name)
			}
			if err := writeReport(cmd.Context(), env, m, dir, cmp.Or(file, "report-"+name+".html")); err != nil {
				return audit.TellFailure(env, err, audit.IfJSON(env, func(v verdict.Verdict) any { return map[string]any{"verdict": v} }))
			}
			return audit.VerdictError(m.Verdict, requireComplete)
		},
	}

	cmd.Flags().StringVar(&month, "month", "", "the `MONTH` in UTC, such as 2026-12 (default: the current month)")
	cmd.Flags().StringVar(&quarter, "quarter", "", "the calendar `QUARTER` in UTC, such as 2026-Q4")
	audit.AddDirFlag(cmd, &dir)
	audit.AddArchiveFlag(cmd, env)
	audit.AddRequireCompleteFlag(cmd, &requireComplete)
	cli.OutFlag(cmd, env, &file, "write the report to `FILE` (default: report-PERIOD.html)")
	return cmd
}

// parseMonths reads 2026-12 or 2026-Q4. It returns nil for anything else.
func parseMonths(text string) *months {
	if start, err := time.Parse("2006-01", text); err == nil {
		return newMonths(start.Format("January 2006"), start, 1)
	}
	parsed, err := time.Parse("2006-Q1", strings.ToUpper(text)) // the layout's "1" parses the quarter's number as a month
	quarter := int(parsed.Month())
	if err != nil || quarter > 4 {
		return nil
	}
	return newMonths(parsed.Format("Q1 2006"), parsed.AddDate(0, 2*(quarter-1), 0), 3)
}

func (m *months) selection() reader.Selection {
	return reader.Selection{Question: summary.Question{Since: m.since.Add(-leadIn), Until: m.until}, Late: true, NoCommands: true}
}

// read reads the audit log for the report's period. It adds each event to the report's totals, and verifies the
// period's grants.
func (m *months) read(ctx context.Context, env *cli.Env, events *reader.Selection) error {
	m.Now = env.Clock()
	progress := env.Term.Progress("reading the audit log", events.Basis().Size)
	var done uint64
	counted, err := events.EachVerified(ctx, func(e event.Event, row summary.Event) error {
		m.add(e, row)
		if row.Index >= done+progressStep {
			progress.Add(int(row.Index - done))
			done = row.Index
		}
		return ctx.Err()
	})
	progress.Done()
	if err != nil {
		return err
	}
	if m.Events == 0 {
		return cli.Missing("choose another --month or --quarter", "the audit log has no events in %s", m.Name)
	}

	if err := events.EachEarlierOf(m.undecidedLeavers(), m.followCredentials); err != nil {
		return err
	}

	events.Since = m.since
	events.Late = false
	if err := events.EachEarlierMode(m.noteFleet(events.Fleet()), m.noteMode); err != nil {
		return err
	}
	m.Span = audit.DescribePeriod(events.Covered(), time.UTC)
	audit.TellPeriod(env, events.Covered())

	answer, err := events.Answer(ctx, nil)
	if err != nil {
		return err
	}
	for _, g := range answer.Grants {
		m.addAccess(g.Access)
	}
	m.Verdict = reader.Join(counted, answer.Verdict)
	m.noteGaps()
	m.Shown = audit.NewPageVerdict(events, m.Verdict, maxReasons)
	return nil
}

const progressStep = 256 // events between progress updates

func writeReport(ctx context.Context, env *cli.Env, m *months, dir, file string) error {
	events := m.selection()
	c, err := audit.Open(ctx, env, dir, &events)
	if err != nil {
		return err
	}
	m.chain = c.Chain()
	if err := m.read(ctx, env, &events); err != nil {
		return err
	}

	if dir != "" {
		m.Alerts.Unavailable = "this report was made from a copy of the audit log, and only brokers keep alerts"
	} else if err := m.fetchAlerts(ctx, c); err != nil {
		m.Alerts.Unavailable = err.Error()
		env.Term.Warn("the report lists no alerts: %s", err)
	}

	var text bytes.Buffer
	if err := m.render(&text, events.Basis().LogHead); err != nil {
		return err
	}
	if err := cli.WriteFile(file, text.Bytes(), 0o600); err != nil {
		return err
	}
	audit.TellVerdict(env, m.Verdict, "the report on "+m.Name, "--json lists them all")
	if env.JSON() {
		return env.Term.JSON(map[string]any{"file": file, "events": m.Events, "verdict": m.Verdict})
	}
	env.Term.Result("%s", file)
	return nil
}
