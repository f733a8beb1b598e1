package report

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// Once a host has spent its daily budget, brokers refuse its reports of sessions and sudo runs without consuming their
// sequence numbers. The host adds each refused report to a summary (sum) for its grant. It sends a grant's first
// summary at once, so that readers know that details are missing, and later ones at most every sumPause. Every report
// is still offered to the brokers first, because only they know when the budget resets.

const sumPause = 5 * 60 // minimum number of seconds between two summaries for the same grant

// sums holds the summaries of reports that exceeded the budget. Only the goroutine of Send uses it, and each change is
// saved before it takes effect.
type sums struct {
	// Unused counts the sequence numbers that summarised reports left unused. It is subtracted from the number of every
	// report sent, so summarising neither creates nor hides a gap.
	Unused  uint64           `json:"unused"`
	Added   uint64           `json:"added"` // the sequence number of the last report summarised, whose file may still exist
	Grants  []grantSum       `json:"grants,omitempty"`
	Sending *statement.Proof `json:"sending,omitzero"` // an unanswered summary, sent before any other report
}

// grantSum summarises one grant's reports since its last summary was sent.
type grantSum struct {
	Grant string         `json:"grant"`
	Sum   statement.Sum  `json:"sum"`
	Until statement.Time `json:"until,omitzero"`
	Sent  statement.Time `json:"sent,omitzero"`
}

func (g grantSum) isDue(now statement.Time) bool { return now < g.Sent || now >= g.Sent.Add(sumPause) }

// loadSums reads the saved summaries. If the file is damaged, it returns none, and the brokers see a gap.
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

// addToSum adds the report in a file to its grant's summary instead of sending it. The brokers' refusal alone is not
// enough: unless the policy has a budget and this kind of report may be summarised, addToSum fails and the report stays
// queued.
func (o *outbox) addToSum(name file, refused error) error {
	report, err := o.read(string(name))
	if err != nil {
		return err
	}
	if !o.host.HasDailyBudget() || !report.MayBeSummed() {
		return fmt.Errorf("the policy does not allow this host to replace the report with a summary: %s", refused.Error())
	}

	next := o.sums
	next.Unused = next.Unused + 1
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

// signDueSum signs one due summary with the given number and stores it in Sending. It forgets grants that have nothing
// new. Call it only when no other report is awaiting an answer.
func (o *outbox) signDueSum(number uint64) error {
	now := o.clock.Now()
	next := o.sums
	next.Grants = slices.DeleteFunc(slices.Clone(next.Grants), func(g grantSum) bool {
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

// has reports whether a file's report is already in a summary, which happens if the agent stopped before removing the
// file.
func (s sums) has(name file) bool { return s.Added != 0 && name.number() == s.Added }

func (s sums) hasDue(now statement.Time) bool {
	return slices.ContainsFunc(s.Grants, func(g grantSum) bool { return g.isDue(now) })
}

// sendSum sends the summary in Sending. If the brokers refuse it, it is dropped and leaves a gap.
func (o *outbox) sendSum(ctx context.Context, submit func(context.Context, statement.Proof) error) error {
	switch err := submit(ctx, *o.sums.Sending); {
	case broker.KindOf(err) == broker.Unavailable || (err != nil && ctx.Err() != nil):
		return err
	case err != nil:
		o.log.Warn("the broker refused a summary of reports; it is not sent again", "error", err)
		if broker.KindOf(err) == broker.Conflict { // renumber, or the next number might be accepted and hide the loss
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
