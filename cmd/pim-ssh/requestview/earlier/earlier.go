package earlier

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

const (
	label    = "earlier"
	longest  = 200 // the most bytes shown of any text from a user, host or broker
	maxShort = 3   // the number of grants in History.Latest
)

var reportLabels = map[statement.ReportWhat]string{statement.CommandRan: "sudo ran", statement.SessionRefused: "refused",
	statement.ResidueFound: "changes left behind"}

// Fields formats the requester's earlier grants in full, given the results of Reports.ReadEarlier. It returns nil if
// the brokers do not let this user see the grants.
func Fields(e reader.Earlier, err error) []term.Field {
	if err != nil {
		return failure(err)
	}
	fields := append(denial(e), term.NewField(label, heading(len(e.Grants), e.More)))
	for _, g := range e.Grants {
		fields = append(fields, grantFields(g)...)
	}
	return fields
}

// Short summarises the requester's earlier grants for a confirmation prompt. It returns nil if there are none.
func Short(e reader.Earlier, err error) []term.Field {
	if err != nil || len(e.Grants) == 0 {
		return append(denial(e), failure(err)...)
	}
	line := text.Count(max(e.Total, len(e.Grants)), "grant") + " of this role"
	if i := slices.IndexFunc(e.Grants, isUnusual); i >= 0 {
		line += fmt.Sprintf("; the last unusual one: %s, %s", stateOf(e.Grants[i]), done(e.Grants[i]))
	}
	return append(denial(e), term.NewField(label, line+cli.Unverified))
}

// denial says that the same command was denied before, if it was.
func denial(e reader.Earlier) []term.Field {
	d := e.Denial
	if d == nil {
		return nil
	}
	line := fmt.Sprintf("%s denied this same command at %s%s", word(string(d.By)), d.At, cli.Unverified)
	return []term.Field{{Label: "denied", Weight: term.Notable, Tone: term.Danger, Lines: []string{line}},
		{Weight: term.Notable, Lines: cli.NonEmpty(word(d.Why)), Quoted: true}}
}

func isUnusual(g client.EarlierGrant) bool {
	return g.State == broker.PhaseRevoked || g.Refusals+g.Residues > 0
}

func failure(err error) []term.Field {
	if err == nil || broker.KindOf(err) == broker.Missing {
		return nil
	}
	return []term.Field{term.NewField(label, "unknown: the brokers did not return this user's history for this role"),
		quoted(err.Error())}
}

func heading(grants int, more bool) string {
	period := fmt.Sprintf("of this role in the last %d days", summary.EarlierPeriod/statement.Day)
	switch {
	case grants == 0 && more:
		return "no grants among the latest requests for this role (unverified)"
	case grants == 0:
		return "no grants " + period + " (unverified)"
	case more:
		return "the latest grants " + period + " (may be incomplete)"
	}
	return text.Count(grants, "grant") + " " + period + " (may be incomplete)"
}

func grantFields(g client.EarlierGrant) []term.Field {
	what := g.From.String() + " " + terms(g)
	if g.Unverified != "" {
		what = "unverified: " + what
	}
	fields := []term.Field{term.NewField("had", word(cli.ShortID(string(g.ID)))+", "+what), quoted(g.Reason)}
	if g.Unverified != "" {
		fields = append(fields, term.Field{Lines: []string{"verification failed:"}}, quoted(g.Unverified))
	}
	fields = append(fields, term.Field{Lines: []string{"unverified: " + done(g) + "; " + ending(g)}})
	return append(fields, reportFields(g)...)
}

func terms(g client.EarlierGrant) string {
	length := max(0, g.Until.Sub(g.From)).Text()
	if g.Command != "" {
		length = "one command"
	}
	return fmt.Sprintf("for %s on %s, approved by %s", length, where(g), cmp.Or(word(summary.Some(g.Approvers, ", ")), "nobody"))
}

// reportFields shows why a grant was ended, and what its hosts reported.
func reportFields(g client.EarlierGrant) []term.Field {
	fields := []term.Field{quoted(g.EndedWhy)}
	var last string
	for _, r := range g.Reports {
		line := reportLabels[r.What] + " on " + word(string(r.Host))
		if g.Command != "" {
			line = strings.TrimPrefix(line, "sudo ")
		}
		if r.Account != "" {
			line += " as " + word(string(r.Account))
		}
		if !r.Verified {
			line = "unverified: " + line
		}
		if line != last {
			fields = append(fields, term.Field{Lines: []string{line + ":"}})
			last = line
		}
		fields = append(fields, quoted(r.Text))
	}
	return fields
}

func quoted(s string) term.Field {
	return term.Field{Lines: cli.NonEmpty(word(s)), Quoted: true}
}

// word truncates s and replaces its newlines with spaces.
func word(s string) string { return strings.ReplaceAll(text.Shorten(s, longest), "\n", " ") }

func where(g client.EarlierGrant) string { return word(summary.Some(g.Where, ", ")) }

func stateOf(g client.EarlierGrant) string { return word(cli.PlainStateOf(string(g.State), g.Command)) }

func ending(g client.EarlierGrant) string {
	s := stateOf(g)
	if g.State == broker.PhaseRevoked && g.EndedBy != "" {
		s += " by " + word(string(g.EndedBy))
	}
	if g.EndedAt != 0 && g.EndedAt != g.Until {
		s += " at " + g.EndedAt.String()
	}
	return s
}

func done(g client.EarlierGrant) string {
	counted := summary.Access{Logins: g.Logins, SudoRuns: g.SudoRuns, Refusals: g.Refusals,
		SummedReports: g.SummedReports, SummedRuns: g.SummedRuns}
	s := counted.Done()
	if g.Residues > 0 {
		s = strings.TrimPrefix(s+", changes left behind", new(summary.Access).Done()+", ")
	}
	if g.Partial {
		s += " (latest reports only)"
	}
	return s
}
