package hostview

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Activity is an event under a grant, such as a login or a sudo command, taken from a host's signed report.
type Activity struct {
	At      statement.Time       `json:"at"`
	Host    statement.HostName   `json:"host"`
	What    statement.ReportWhat `json:"what"`
	Account statement.Account    `json:"account,omitzero"`
	Detail  []string             `json:"detail,omitempty"` // the command, why it was refused, or what was left behind
	Shown   []string             `json:"-"`                // Detail, reworded for people
	// Cleared is set if the host found changes, such as a new account, but has ruled out this grant as their cause.
	Cleared bool `json:"-"`
	// Result is set for the start of a grant's one approved command, and says how it ended.
	Result string `json:"result,omitzero"`
}

// ReadActivity returns what hosts reported about a grant. It warns of reports that are known to be missing.
func ReadActivity(ctx context.Context, c *cli.Connection, reports *reader.GrantReports) reader.Activity {
	activity := reports.ReadActivity(ctx)
	for _, r := range activity.Verdict.Reasons {
		if r.Code != reader.LogNotRead && r.Code != reader.GrantUnverified {
			c.Term.Warn("some host reports are missing (%s); auditors can see all of them with: pim-ssh audit show %s", r.Text, r.Grant)
			break
		}
	}
	return activity
}

// ListActivity converts the hosts' reports about a grant to a list for display. It includes logins, sudo commands,
// refused attempts, and changes that were left behind on hosts.
func ListActivity(activity reader.Activity) (all []Activity) {
	for _, r := range activity.Reports {
		found := r.LeftBehind()
		shown := r.Items
		if r.What == statement.ResidueFound {
			r.Items = found.Items()
			shown = summary.Neutral(found).Items()
		}
		if r.What == statement.ReportsSummed {
			r.Why = summary.SumText(r)
		}
		result := ""
		if summary.IsApprovedRun(r) {
			result = resultIn(activity.Reports)
		}
		if isActivity(r) {
			first := cli.NonEmpty(cmp.Or(r.Command, r.Why))
			all = append(all, Activity{r.At, r.Host, r.What, r.Account, slices.Concat(first, r.Items),
				slices.Concat(first, shown), found.Cleared != "", result})
		}
	}
	return all
}

func resultIn(reports []statement.Report) string {
	var status *int
	for _, r := range reports {
		status = cmp.Or(status, summary.ExitOf(r))
	}
	return summary.ExitText(status)
}

var activityLabels = map[statement.ReportWhat]string{statement.SessionOpened: "logged in",
	statement.CommandRan: "sudo ran", statement.ReportsSummed: "summary",
	statement.SessionRefused: "refused", statement.ResidueFound: "leftovers"}

// isActivity reports whether a host's report belongs in the list of a grant's activity. The report that sudo opened a
// session is left out, because the list shows the sudo command itself.
func isActivity(r statement.Report) bool {
	return activityLabels[r.What] != "" && (r.What != statement.SessionOpened || r.Service == "sshd")
}

// ActivityFields formats a grant's logins, commands and other activity as fields for display.
func ActivityFields(c *cli.Connection, activity reader.Activity) []term.Field {
	var fields []term.Field
	for _, a := range ListActivity(activity) {
		where := strings.TrimPrefix(string(a.Account)+"@"+string(a.Host), "@")
		heading := term.NewField(activityLabels[a.What], c.Instant(a.At)+" "+where)
		if a.Result != "" {
			heading.Label = "command"
			heading.Lines[0] += ", " + a.Result
		} else if a.Cleared {
			heading.Label = "noticed"
		} else if a.What == statement.ResidueFound {
			heading.Weight = term.Decisive
			heading.Tone = term.Waiting
		}
		fields = append(fields, heading, term.Field{Weight: heading.Weight, Lines: a.Shown, Quoted: true, IsShell: a.What == statement.CommandRan})
	}

	if unknown := summary.UnknownCommands(activity.Reports); unknown != "" {
		fields = append(fields, term.Field{Label: "note", Lines: []string{unknown}, Weight: term.Decisive})
	}
	if len(fields) > 0 {
		fields = append(fields, term.NewField("reports", "signed by their hosts; only an auditor can check that none is missing"))
	}
	return fields
}
