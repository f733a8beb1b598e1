package report

import (
	"context"
	"slices"
	"time"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
)

func (p *period) selection() reader.Selection {
	return reader.Selection{Since: max(1, p.since.Add(-leadIn)), Until: p.until, AnswerSince: p.since,
		Late: true, NoCommands: true}
}

// read reads the audit log for the report's period. It adds each event to the report's totals, and verifies the
// period's grants.
func (p *period) read(ctx context.Context, env *cli.Env, events *reader.Selection) error {
	p.Now = env.Clock()
	if p.Scope != nil {
		fleet, err := events.ReadFleet()
		if err == nil {
			err = p.Scope.findHosts(fleet, p.since, p.until-1)
		}
		if err != nil {
			return err
		}
		events.CountsHost = p.Scope.hasHost
	}

	progress := env.Term.Progress("reading the audit log", events.Basis().Size)
	var done uint64
	counted, err := events.EachVerified(ctx, func(e event.Event, row summary.Event) error {
		p.add(e, row)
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
	if p.Events == 0 && events.Fleet().RevisionAt(p.until-1) == 0 {
		return cli.Missing("choose another --month, --quarter or --since", "the audit log has no events in %s", p.Name)
	}

	if err := p.readEarlier(events); err != nil {
		return err
	}

	events.Since = p.since
	events.Late = false
	if err := events.EachEarlierMode(p.noteFleet(events.Fleet()), p.noteMode); err != nil {
		return err
	}
	p.Span = auditlog.DescribePeriod(events.Covered(), time.UTC)
	auditlog.PrintPeriod(env, events.Covered())

	answer, err := events.Answer(ctx, nil)
	if err == nil { // p.drills has only those that began in the period
		err = events.MarkDrills(ctx, lists.Keep(answer.Grants, func(g reader.Grant) bool { return g.From < p.since }))
	}
	if err != nil {
		return err
	}
	for _, g := range answer.Grants {
		if p.Scope.keep(g.Access) {
			p.addAccess(g.Access)
		}
	}
	if r := p.AccessReviews; r.Incomplete && len(r.Rounds) > 0 {
		counted = counted.And(verdict.Of(verdict.Reason{State: verdict.Incomplete, Code: reader.EventsNotChecked,
			Text: "earlier answers in access reviews may be in an archive that could not be read"}))
	}
	p.Verdict = p.Scope.narrow(reader.Join(counted, answer.Verdict))
	p.noteGaps()
	p.Shown = auditlog.NewPageVerdict(events, p.Verdict, maxReasons)
	return nil
}

// readEarlier reads the events from before the period that the sections on leavers and access reviews need.
func (p *period) readEarlier(events *reader.Selection) error {
	wanted := p.findRounds(events.Fleet())
	leavers := p.undecidedLeavers()
	for _, user := range leavers {
		wanted = append(wanted, summary.Question{Person: user})
	}
	isLeaver := func(user statement.Person) bool { return slices.Contains(leavers, user) }
	isWhole, err := events.EachEarlier(wanted, func(e event.Event, row summary.Event) {
		p.AccessReviews.add(e, row)
		if slices.ContainsFunc(row.People(), isLeaver) {
			p.followCredentials(e, row)
		}
	})
	p.finishReviews(isWhole)
	return err
}

const progressStep = 256 // events between progress updates
