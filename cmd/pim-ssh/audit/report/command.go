package report

import (
	"bytes"
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker/audit/verdict"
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
			p := parsePeriod(name)
			if p == nil || p.since > env.Clock() || p.since <= 0 {
				return cli.Usage("--month 2026-12, or --quarter 2026-Q4", "%q is not a month or quarter that has begun", name)
			}
			if err := writeReport(cmd.Context(), env, p, dir, cmp.Or(file, "report-"+name+".html")); err != nil {
				return audit.TellFailure(env, err, audit.IfJSON(env, func(v verdict.Verdict) any { return map[string]any{"verdict": v} }))
			}
			return audit.VerdictError(p.Verdict, requireComplete)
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

// parsePeriod reads 2026-12 or 2026-Q4. It returns nil for anything else.
func parsePeriod(text string) *period {
	if start, err := time.Parse("2006-01", text); err == nil {
		return newPeriod(start.Format("January 2006"), start, 1)
	}
	parsed, err := time.Parse("2006-Q1", strings.ToUpper(text)) // the layout's "1" parses the quarter's number as a month
	quarter := int(parsed.Month())
	if err != nil || quarter > 4 {
		return nil
	}
	return newPeriod(parsed.Format("Q1 2006"), parsed.AddDate(0, 2*(quarter-1), 0), 3)
}

func writeReport(ctx context.Context, env *cli.Env, p *period, dir, file string) error {
	events := p.selection()
	c, err := audit.Open(ctx, env, dir, &events)
	if err != nil {
		return err
	}
	p.chain = c.Chain()
	if err := p.read(ctx, env, &events); err != nil {
		return err
	}

	if dir != "" {
		p.Alerts.Unavailable = "this report was made from a copy of the audit log, and only brokers keep alerts"
	} else if err := p.fetchAlerts(ctx, c); err != nil {
		p.Alerts.Unavailable = err.Error()
		env.Term.Warn("the report lists no alerts: %s", err)
	}

	var text bytes.Buffer
	if err := p.render(&text, events.Basis().LogHead); err != nil {
		return err
	}
	if err := cli.WriteFile(file, text.Bytes(), 0o600); err != nil {
		return err
	}
	audit.TellVerdict(env, p.Verdict, "the report on "+p.Name, "--json lists them all")
	if env.JSON() {
		return env.Term.JSON(map[string]any{"file": file, "events": p.Events, "verdict": p.Verdict})
	}
	env.Term.Result("%s", file)
	return nil
}
