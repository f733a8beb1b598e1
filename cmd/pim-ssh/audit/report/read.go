package report

import (
	"context"
	"time"

	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/event"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/audit"
	"pim-ssh/cmd/pim-ssh/cli"
)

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
