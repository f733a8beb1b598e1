package policyedit

import (
	"context"
	"fmt"

	"pim-ssh/broker/api"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// This file works out a revision's "term": how long the revision is valid, such as 90 days. A revision records when it
// expires but not when it was signed, so we count from when the brokers say they received it. Brokers could lie about
// that time, so the result is shown to the steward and limited to longestTerm.

const (
	longestTerm = 366 * statement.Day
	// clockSlack is subtracted from a validity period before it is rounded up to whole days. Otherwise a steward's
	// clock that is slightly fast would turn 90 days into 91.
	clockSlack statement.Seconds = 3600
)

// wholeDays rounds a validity period up to whole days, and limits it to longestTerm.
func wholeDays(term statement.Seconds) statement.Seconds {
	return (min(term, longestTerm) - clockSlack + statement.Day - 1) / statement.Day * statement.Day
}

// currentTerm returns the current revision's validity period, if the brokers report when they received it.
func currentTerm(ctx context.Context, c *cli.Connection) (term statement.Seconds, known bool) {
	shown, err := c.Read(ctx, (*api.Client).Proposals)
	doc := c.Policy()
	if err != nil || shown.Current == nil || shown.Current.Revision != doc.Revision {
		return 0, false
	}
	return wholeDays(max(doc.Expires.Sub(min(shown.Current.Received, c.Clock())), 0)), true
}

// otherTerm returns the current revision's validity period, and reports whether it is known to differ from term. It may
// be a little shorter, because it looks too short if collecting the signatures took days.
func otherTerm(ctx context.Context, c *cli.Connection, term statement.Seconds) (current statement.Seconds, differs bool) {
	current, _ = currentTerm(ctx, c)
	term = wholeDays(term)
	return current, current > 0 && (current > term || current < term-min(7*statement.Day, term/4))
}

// defaultValidity returns the validity period for a new revision that does not set one. It keeps the current revision's period
// if possible.
func defaultValidity(ctx context.Context, c *cli.Connection) statement.Seconds {
	doc := c.Policy()
	term, known := currentTerm(ctx, c)
	if known && term > 0 {
		c.Term.Detail("the new revision will be valid for %s, as the brokers report revision %d was", days(term), doc.Revision)
		return term
	}

	why := "the brokers cannot tell the term of revision %d"
	// If we get here with a known term, the current revision was valid for an hour or less. That was probably a typo,
	// such as 3m (minutes) for three months. Do not reuse that term, or the new revision would expire almost at once
	// too.
	if known {
		why = "revision %d was valid for at most an hour"
	}
	term = max(policyfile.Lifetime, wholeDays(doc.Expires.Sub(c.Clock())))
	c.Term.Warn("warning: "+why+", so the new one is valid for %s; to choose "+
		"a term, run: pim-ssh policy renew --expires DURATION", doc.Revision, days(term))
	return term
}

// warnOfChangedTerm warns about two changes to how long the policy is valid. One is that the new revision expires
// earlier than the current one. The other is that the file undoes a custom validity period, because it has a longer
// "expires" setting.
func (j joined) warnOfChangedTerm(ctx context.Context, env *cli.Env, r Revision, term statement.Seconds, isChosen bool) {
	if r.doc.Revision == 1 {
		return
	}
	before := r.before.Current()
	if c := j.connection(); c != nil && !isChosen && c.Chain().Ref() == r.before.Ref() {
		if was, differs := otherTerm(ctx, c, term); differs && was < term {
			env.Term.Warn("warning: this changes the policy's term from %s to %s; to keep it, write in policy.yaml: "+
				"expires: %[1]s", days(was), days(term))
			return
		}
	}
	if r.doc.Expires.Add(clockSlack) < before.Expires {
		env.Term.Warn("warning: this revision expires at %s, earlier than revision %d (%s); after that, nobody can get "+
			"access until the stewards renew it", env.Instant(r.doc.Expires), before.Revision, env.Instant(before.Expires))
	}
}

func days(term statement.Seconds) string { return fmt.Sprintf("%dd", term/statement.Day) }
