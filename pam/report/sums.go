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

// Once a host has spent its daily budget, brokers refuse its reports of sessions and sudo runs without using their
// numbers. The host adds each refused report to the sum of its grant. It sends a grant's first sum at once, so that
// readers know that rows are missing, and later ones at most every sumPause. Every report is still offered to brokers
// first: they alone know when the day is over.

const sumPause = 5 * 60 // seconds

// sums is what the host has summed up. Only the goroutine of Send uses it, and each change is in the spool before it counts.
type sums struct {
	// Unused is how many numbers refused reports have left over. Every report is sent with a number that is lower by
	// so much, so summing up leaves no gap and hides none.
	Unused  uint64           `json:"unused"`
	Added   uint64           `json:"added"` // the number of the file that was added last; it may still be in the spool
	Grants  []grantSum       `json:"grants,omitempty"`
	Sending *statement.Proof `json:"sending,omitzero"` // a sum without an answer, which goes before any other report
}

// grantSum is what was summed up of one grant since its last sum was sent.
type grantSum struct {
	Grant string         `json:"grant"`
	Sum   statement.Sum  `json:"sum"`
	Until statement.Time `json:"until,omitzero"`
	Sent  statement.Time `json:"sent,omitzero"`
}

func (g grantSum) isDue(now statement.Time) bool { return now < g.Sent || now >= g.Sent.Add(sumPause) }

// loadSums starts anew if the file is damaged. Brokers then see a gap.
func loadSums(s *storage.Spool) (all sums) {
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
	o.spool.Keep(data, storage.SumsFile)
	o.spool.Sync("")
	o.sums = next
	o.unused.Store(next.Unused)
	return nil
}

// isOverBudget reports whether brokers refused a report for the daily budget: they refuse no other as expired.
func isOverBudget(err error) bool { return broker.KindOf(err) == broker.Expired }

// addToSum adds the report in a file to the sum of its grant, in place of sending it. Brokers cannot make a host do so
// by themselves, nor with other kinds of reports: then the report waits.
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

// signDueSum moves one sum that is due to Sending, with the next number, and forgets the grants that have nothing more.
// No other report may be without an answer.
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

// has reports whether the report in a file was added, and the agent stopped before it had removed the file.
func (s sums) has(name file) bool { return s.Added != 0 && name.number() == s.Added }

func (s sums) hasDue(now statement.Time) bool {
	return slices.ContainsFunc(s.Grants, func(g grantSum) bool { return g.isDue(now) })
}

// sendSum sends the sum that is signed. One that brokers refuse leaves a gap.
func (o *outbox) sendSum(ctx context.Context, submit func(context.Context, statement.Proof) error) error {
	switch err := submit(ctx, *o.sums.Sending); {
	case broker.KindOf(err) == broker.Unavailable || (err != nil && ctx.Err() != nil):
		return err
	case err != nil:
		o.log.Warn("the broker refused a summary of reports; it is not sent again", "error", err)
		if broker.KindOf(err) == broker.Conflict { // the next number may be free, and would leave no gap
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
