package summary

import (
	"regexp"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

// CSVHeader names the cells of Event.CSV.
func CSVHeader() []string {
	return []string{"id", "at", "kind", "detail", "actor", "person", "role", "hosts", "request", "duration", "ticket",
		"source", "what", "why", "happened", "custodians", "entry", "account"}
}

const formulaSigns = `=+@＝＋－＠-`

// formula matches the places where a spreadsheet may see the start of a formula. Many spreadsheets split a line at
// semicolons, even inside quotes.
var formula = regexp.MustCompile(`(^|[;\t\r\n])([\s\p{Z}"]*[` + formulaSigns + `])`)

// CSV returns the row's cells. Text that a spreadsheet would evaluate as a formula is prefixed with an apostrophe.
func (e Event) CSV() []string {
	duration := ""
	if e.Duration != 0 {
		duration = strconv.Itoa(int(e.Duration))
	}
	return asText(e.ID, e.At.String(), string(e.Kind), e.Detail, e.Actor, string(e.Person), string(e.Role),
		text.Join(e.Scope(), " "), string(e.Request), duration, e.Ticket, e.Source, e.What+e.CommandNote(), e.Why, e.When().String(),
		text.Join(e.Custodians, " "), e.Entry, string(e.Account))
}

func asText(cells ...string) []string {
	for i, cell := range cells {
		if strings.ContainsAny(cell, formulaSigns) {
			cells[i] = formula.ReplaceAllString(cell, "$1'$2")
		}
	}
	return cells
}

// AccessCSVHeader names the cells of Access.CSV.
func AccessCSVHeader() []string {
	return []string{"id", "kind", "person", "role", "hosts", "accounts", "sudo_as",
		"from", "until", "reason", "ticket", "approvers",
		"state", "ended_at", "ended_by", "ended_why", "extends", "reviewed_by", "review", "logins", "sudo_runs", "refusals",
		"recordings", "incomplete_recordings", "commands", "residue", "residue_unchecked", "summed_reports", "summed_runs"}
}

// CSV returns the cells for a grant or break-glass session, escaped as in Event.CSV. It lists only the first few
// commands and changes left behind, because spreadsheets limit a cell to 32 767 characters.
func (a *Access) CSV() []string {
	n := strconv.Itoa
	cells := []string{a.ID, a.Kind, text.Join(a.People(), " "), string(a.Role), text.Join(a.Scope(), " "), text.Join(a.Accounts, " "),
		text.Join(a.SudoAs, " "), timeCell(a.From), timeCell(a.Until), a.Reason, a.Ticket, text.Join(a.Approvers, " "),
		a.State, timeCell(a.EndedAt),
		string(a.EndedBy), a.EndedWhy, string(a.Extends), string(a.ReviewedBy), a.Review, n(a.Logins), n(a.SudoRuns), n(a.Refusals),
		n(a.Recordings), n(a.Incomplete), a.Ran(), Some(a.Residue, " | "), n(a.Unchecked), n(a.SummedReports), n(a.SummedRuns)}
	for i, cell := range cells {
		cells[i] = text.Printable(cell)
	}
	return asText(cells...)
}

// NotesCSV returns the cells that come after the verdict, so that released columns keep their place.
func (a *Access) NotesCSV() []string {
	return asText(a.Drill, text.Printable(Some(a.changes, " | ")), text.Printable(a.Command), timeCell(a.CommandStarted), a.Result(),
		timeCell(a.RequestedAt), string(a.MFA.Method), strconv.FormatBool(a.MFA.Proven), text.Printable(a.ApprovalsText(timeCell)),
		strconv.Itoa(a.Outside))
}

func timeCell(t statement.Time) string {
	if t == 0 {
		return ""
	}
	return t.String()
}
