package policy

import (
	"context"
	"fmt"

	"pim-ssh/broker/api"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// A revision says when it expires, but not when it was signed. So its term is counted from when the brokers received it.
// That is unverified, which is why the steward is told the result, and why it is bounded like a term in policy.yaml.

const (
	longestTerm = 366 * statement.Day
	// clockSlack is how far a steward's clock may be ahead of the brokers' without adding a day to the term.
	clockSlack statement.Seconds = 3600
)

// wholeDays rounds a term up, to at most longestTerm.
func wholeDays(term statement.Seconds) statement.Seconds {
	return (min(term, longestTerm) - clockSlack + statement.Day - 1) / statement.Day * statement.Day
}

// currentTerm returns for how long the current revision was signed, if the brokers can tell.
func currentTerm(ctx context.Context, c *cli.Connection) (term statement.Seconds, known bool) {
	shown, err := cli.Read(ctx, c, (*api.Client).Proposals)
	doc := c.Policy()
	if err != nil || shown.Current == nil || shown.Current.Revision != doc.Revision {
		return 0, false
	}
	return wholeDays(max(doc.Expires.Sub(min(shown.Current.Received, c.Clock())), 0)), true
}

// keptTerm returns the term for a revision that is made from the current one, without a policy.yaml.
func keptTerm(ctx context.Context, c *cli.Connection) statement.Seconds {
	doc := c.Policy()
	term, known := currentTerm(ctx, c)
	if known && term > 0 {
		c.Term.Info("the new revision will be valid for %s, as the brokers report revision %d was", days(term), doc.Revision)
		return term
	}
	why := "the brokers cannot tell the term of revision %d"
	if known { // a mistake such as 3m for three months, which must not cause a second outage
		why = "revision %d was valid for at most an hour"
	}
	term = max(policyfile.Lifetime, wholeDays(doc.Expires.Sub(c.Clock())))
	c.Term.Warn("warning: "+why+", so the new one is valid for %s; to choose "+
		"a term, run: pim-ssh policy renew --expires DURATION", doc.Revision, days(term))
	return term
}

// warnOfChangedTerm warns if a revision expires before the current one, or if a file without "expires", such as one from
// policy show, replaces another term with the default.
func (j joined) warnOfChangedTerm(ctx context.Context, env *cli.Env, r revision, term statement.Seconds) {
	if r.doc.Revision == 1 {
		return
	}
	before := r.before.Current()
	if c := j.connection(); c != nil && term == policyfile.Lifetime && c.Chain().Ref() == r.before.Ref() {
		// A file that was passed around for signatures reached the brokers some days late.
		if was, known := currentTerm(ctx, c); known && was > 0 && (was > term || was < term-7*statement.Day) {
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
