package report

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// The policy can limit how many reports a host sends per day. Once that budget is used up, brokers refuse reports of
// sessions and sudo runs. A refused report does not use up its sequence number.
//
// The host then counts each refused report in a summary for its grant, which the code calls a sum. It sends a grant's
// first summary at once, so that readers of the audit log know that details are missing. Later summaries are at least
// sumPause apart.
//
// The host summarises a report only after trying to send it, because only the brokers know when the budget resets.

const sumPause = 5 * 60 // minimum number of seconds between two summaries for the same grant

// sums holds the summaries of the reports that brokers refused because of the host's daily limit. Only the goroutine
// that runs outbox.Send uses it. Each change is written to the state directory before it is applied in memory.
type sums struct {
	// Unused counts the sequence numbers that were never sent, because their reports went into a summary. Each later
	// report's number is lowered by this amount. Brokers thus see consecutive numbers, unless a report was really lost.
	Unused uint64     `json:"unused"`
	Added  uint64     `json:"added"` // the number of the report that was summarised last, so that it is not counted twice
	Grants []grantSum `json:"grants,omitempty"`
	// A signed summary that no broker has answered yet; it must be sent before any other report.
	Sending *statement.Proof `json:"sending,omitzero"`
}

// grantSum summarises one grant's reports since its last summary was sent.
type grantSum struct {
	Grant string         `json:"grant"`
	Sum   statement.Sum  `json:"sum"`
	Until statement.Time `json:"until,omitzero"`
	Sent  statement.Time `json:"sent,omitzero"`
}

func (g grantSum) isDue(now statement.Time) bool { return now < g.Sent || now >= g.Sent.Add(sumPause) }

// loadSums reads the saved summaries of reports that exceeded the daily limit. If the file is damaged, the summaries
// are lost, and brokers see that as a gap in the sequence numbers.
func loadSums(s *storage.AgentDir) (all sums) {
	err := s.ReadJSON(&all, storage.SumsFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.SetAside(err, storage.SumsFile)
		return sums{}
	}
	return all
}

func (o *outbox) putSums(next sums) error {
	data, err := json.Marshal(next)
	if err != nil {
		return err
	}
	o.agentDir.Keep(data, storage.SumsFile)
	o.agentDir.Sync("")
	o.sums = next
	o.unused.Store(next.Unused)
	return nil
}

// isOverBudget reports whether the brokers refused a report because of the daily budget. That is their only use of
// Expired for reports.
func isOverBudget(err error) bool { return broker.KindOf(err) == broker.Expired }

// addToSum counts a report in its grant's summary, after the brokers have refused it as over the daily budget. It does
// not take their word for that. It fails, and the report stays queued, unless the policy really has a budget and this
// kind of report may be summarised.
func (o *outbox) addToSum(name file, refused error) error {
	report, err := o.read(string(name))
	if err != nil {
		return err
	}
	if !o.host.HasDailyBudget() || !report.MayBeSummed() {
		return fmt.Errorf("the policy does not allow this host to replace the report with a summary: %s", refused.Error())
	}

	next := o.sums
	next.Unused++
	next.Added = name.number()
	next.Grants = slices.Clone(next.Grants)
	at := slices.IndexFunc(next.Grants, func(g grantSum) bool { return g.Grant == report.Grant })
	if at < 0 {
		at = len(next.Grants)
		next.Grants = append(next.Grants, grantSum{Grant: report.Grant})
	}

	g := &next.Grants[at]
	for _, r := range report.Each() {
		g.Sum = g.Sum.With(r)
		g.Until = max(g.Until, r.At)
	}

	if !o.logged.Recently("sum", clock.LogPause) {
		o.log.Warn("the daily budget is used up, so only totals of sessions and sudo runs are reported; the details "+
			"are in this journal", "why", refused)
	}
	return o.putSums(next)
}

// signDueSum picks a grant whose summary is due, signs the summary with the given sequence number, and stores it in
// sums.Sending. Due summaries that are empty are dropped. Call it only when no other report is awaiting a broker's
// answer.
func (o *outbox) signDueSum(number uint64) error {
	now := o.clock.Now()
	next := o.sums
	next.Grants = lists.Drop(next.Grants, func(g grantSum) bool {
		return g.isDue(now) && g.Sum.Reports == 0
	})

	if at := slices.IndexFunc(next.Grants, func(g grantSum) bool { return g.isDue(now) }); at >= 0 {
		g := next.Grants[at]
		report, err := o.completed(statement.Report{Sequence: number, What: statement.ReportsSummed, Grant: g.Grant,
			Service: "pim-hostd", At: g.Until, Sum: &g.Sum})
		if err != nil {
			return err
		}
		next.Grants[at] = grantSum{Grant: g.Grant, Sent: now}
		next.Unused = max(next.Unused, 1) - 1
		if proof, err := statement.Sign(report, o.signer); err != nil {
			o.log.Error("cannot sign a summary of reports; it is lost", "grant", g.Grant, "error", err)
		} else {
			next.Sending = &proof
		}
	}
	return o.putSums(next)
}

// has reports whether the report in this file was already counted in a summary. Such a file still exists only if the
// agent stopped between updating the summary and removing the file.
func (s sums) has(name file) bool { return s.Added != 0 && name.number() == s.Added }

func (s sums) hasDue(now statement.Time) bool {
	return slices.ContainsFunc(s.Grants, func(g grantSum) bool { return g.isDue(now) })
}

// sendSum sends the pending summary, o.sums.Sending. If the brokers refuse it, it is discarded, which leaves a gap in
// the sequence numbers.
func (o *outbox) sendSum(ctx context.Context, submit func(context.Context, statement.Proof) error) error {
	switch err := submit(ctx, *o.sums.Sending); {
	case broker.KindOf(err) == broker.Unavailable || (err != nil && ctx.Err() != nil):
		return err
	case err != nil:
		o.log.Warn("the broker refused a summary of reports; it is not sent again", "error", err)
		// Conflict means that the brokers already have another report with this summary's number. Continuing with the
		// next number would then show no gap, and nobody would notice that the summary was lost. So skip ahead.
		if broker.KindOf(err) == broker.Conflict {
			return errors.Join(o.forgetSending(), o.renumber(err))
		}
	}
	return o.forgetSending()
}

func (o *outbox) forgetSending() error {
	next := o.sums
	next.Sending = nil
	return o.putSums(next)
}
