package report

import (
	"bytes"
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Command is pim-ssh audit report.
func Command(env *cli.Env) *cobra.Command {
	var f flags
	var dir, file string
	var requireComplete bool
	cmd := &cobra.Command{
		Use:   "report",
		Short: "write a report of privileged access as HTML, for an auditor",
		Example: `  pim-ssh audit report
  pim-ssh audit report --month 2026-12 --out report.html
  pim-ssh audit report --quarter 2026-Q4
  pim-ssh audit report --since 2025-12-15 --until 2026-12-15 --label tier=db`,
		Args: cli.NoArgs("pim-ssh audit report --month 2026-12"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			p, err := f.period(env)
			if err != nil {
				return err
			}
			if err := writeReport(cmd.Context(), env, p, dir, cmp.Or(file, "report-"+p.file+".html")); err != nil {
				return auditlog.PrintFailure(env, err, auditlog.NewJSONPrinter(env, func(v verdict.Verdict) any { return map[string]any{"verdict": v} }))
			}
			return auditlog.VerdictError(p.Verdict, requireComplete)
		},
	}

	cmd.Flags().StringVar(&f.month, "month", "", "the `MONTH` in UTC, such as 2026-12 (default: the current month)")
	cmd.Flags().StringVar(&f.quarter, "quarter", "", "the calendar `QUARTER` in UTC, such as 2026-Q4")
	cmd.Flags().StringVar(&f.since, "since", "", "start any other period at this `TIME`: 2025-12-15 (UTC) or 365d")
	cmd.Flags().StringVar(&f.until, "until", "", "end that period just before this `TIME` (default: now)")
	cmd.Flags().StringSliceVar(&f.hosts, "host", nil, "only this `HOST`; repeat it, or separate names with commas")
	cmd.Flags().StringSliceVar(&f.labels, "label", nil, "only hosts that had the label `KEY=VALUE` in the period; repeatable")
	auditlog.AddDirFlag(cmd, &dir)
	auditlog.AddArchiveFlag(cmd, env)
	auditlog.AddRequireCompleteFlag(cmd, &requireComplete)
	cmd.Flags().StringVar(&file, "out", "", "write the report to `FILE` (default: report-PERIOD.html)")
	return cmd
}

func writeReport(ctx context.Context, env *cli.Env, p *period, dir, file string) error {
	events := p.selection()
	c, err := auditlog.Open(ctx, env, dir, &events)
	if err != nil {
		return err
	}
	p.chain = c.Chain()
	p.Author = c.Person()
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
	auditlog.PrintVerdict(env, p.Verdict, "the report on "+p.Name, "--json lists them all")
	if env.JSON() {
		return env.Term.JSON(p.result(file))
	}
	env.Term.Result("%s", file)
	return nil
}
