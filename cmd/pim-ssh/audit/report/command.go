package report

import (
	"bytes"
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/audit"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Command is pim-ssh audit report.
func Command(env *cli.Env) *cobra.Command {
	var name, dir, file string
	var requireComplete bool
	cmd := &cobra.Command{
		Use:   "report",
		Short: "write a monthly report of privileged access as an HTML page",
		Example: `  pim-ssh audit report
  pim-ssh audit report --month 2026-12 --out report.html`,
		Args: cli.NoArgs("pim-ssh audit report --month 2026-12"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			start, err := time.Parse("2006-01", cmp.Or(name, env.Clock().Std().Format("2006-01")))
			if err != nil || start.After(env.Now()) || start.Unix() <= 0 {
				return cli.Usage("use a month such as 2026-12", "%q is not the current month or an earlier one", name)
			}
			m := newMonth(start)
			if err := writeReport(cmd.Context(), env, m, dir, cmp.Or(file, start.Format("report-2006-01.html"))); err != nil {
				return audit.TellFailure(env, err, audit.IfJSON(env, func(v verdict.Verdict) any { return map[string]any{"verdict": v} }))
			}
			return audit.VerdictError(m.Verdict, requireComplete)
		},
	}
	cmd.Flags().StringVar(&name, "month", "", "the `MONTH` in UTC, such as 2026-12 (default: the current month)")
	audit.AddDirFlag(cmd, &dir)
	audit.AddArchiveFlag(cmd, env)
	audit.AddRequireCompleteFlag(cmd, &requireComplete)
	cli.OutFlag(cmd, env, &file, "write the report to `FILE` (default: report-MONTH.html)")
	return cmd
}

func writeReport(ctx context.Context, env *cli.Env, m *month, dir, file string) error {
	events := reader.Selection{Question: summary.Question{Since: m.since.Add(-leadIn), Until: m.until}}
	c, err := audit.Open(ctx, env, dir, &events)
	if err != nil {
		return err
	}
	m.chain = c.Chain()
	counted, err := events.EachVerified(ctx, m.add)
	if err != nil {
		return err
	}
	if m.Events == 0 {
		return cli.Missing("choose another --month", "the audit log has no events in %s", m.Name())
	}
	events.Since = m.since
	answer, err := events.Answer(ctx, nil)
	if err != nil {
		return err
	}
	for _, g := range answer.Grants {
		m.Accesses = append(m.Accesses, g.Access)
	}
	m.Verdict, m.Basis = reader.Join(counted, answer.Verdict), audit.DescribeBasis(events.Basis())
	var text bytes.Buffer
	if err := m.render(&text, events.Basis().LogHead); err != nil {
		return err
	}
	if err := cli.WriteFile(file, text.Bytes(), 0o600); err != nil {
		return err
	}
	audit.TellVerdict(env, m.Verdict, "the report on "+m.Name(), "--json lists them all")
	if env.JSON() {
		return env.Term.JSON(map[string]any{"file": file, "events": m.Events, "verdict": m.Verdict})
	}
	env.Term.Result("%s", file)
	return nil
}
