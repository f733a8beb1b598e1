package summary

import (
	"cmp"
	"fmt"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// SumText describes the activity that a ReportsSummed report summarises.
func SumText(r statement.Report) string {
	sum := cmp.Or(r.Sum, &statement.Sum{})
	as := ""
	if len(sum.Accounts) > 0 {
		as = " as " + Some(sum.Accounts, ", ")
	}
	return fmt.Sprintf("%s and %s%s from %s to %s, in %s over the host's daily budget; the details are only in the "+
		"host's journal",
		count(sum.Logins, "login", "logins"), count(sum.Runs, "sudo run", "sudo runs"), as, sum.From, r.At,
		count(sum.Reports, "report", "reports"))
}

func describeSpent(e *event.BudgetSpent) string {
	what := "refused messages"
	switch {
	case e.Ceiling:
		return fmt.Sprintf("has reached the daily ceiling of %s: until %s, its reports are refused and will be missing "+
			"from the audit log, except ends of grants, break-glass sessions, new host keys, changes left "+
			"behind and the final hashes of recordings", text.Size(e.Bytes), e.Until)
	case e.IsEnrolments():
		return fmt.Sprintf("%s has used up the daily budget of %s: until %s, its refused enrolments are only counted, "+
			"not itemised", e.With, text.Size(e.Bytes), e.Until)
	case e.Host != "":
		what = "sessions and sudo runs"
	}
	return fmt.Sprintf(
		"has used up the daily budget of %s%s: until %s, %s are only counted, not itemised", text.Size(e.Bytes), withText(e.Spender), e.Until, what)
}

func describeRefusals(e *event.RefusalsSummed) string {
	if e.IsEnrolments() {
		return fmt.Sprintf("%s had at least %s refused from %s to %s, over the daily budget", e.With,
			count(e.Count, "enrolment", "enrolments"), e.From, e.Until)
	}
	return fmt.Sprintf(
		"had at least %s refused%s from %s to %s, over the daily budget", count(e.Count, "message", "messages"),
		withText(e.Spender), e.From, e.Until)
}

func withText(who event.Spender) string {
	switch {
	case who.With == "":
		return ""
	case who.Blocked:
		return " (" + who.With + ", blocked)"
	}
	return " (" + who.With + ")"
}
