package audit

import (
	"cmp"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

const (
	// widestCell is the length at which the table truncates user-written text. One long text would otherwise widen
	// every row.
	widestCell  = 100
	shortReason = 30
	// minTableWidth is the terminal width that the table of grants needs. With --verbose on a narrower terminal, each
	// grant is printed as a list of fields instead.
	minTableWidth = 200
)

var grantsHeader = []string{"ID", "PERSON", "ROLE", "HOSTS", "AS", "FROM", "UNTIL", "APPROVERS", "TICKET", "REASON",
	"REQUESTED", "MFA", "APPROVALS", "STATE", "DONE"}

// printGrants prints the table of grants. In a pipe it has only the columns that scripts rely on, unless all is set.
func printGrants(env *cli.Env, found []reader.Grant, all bool) {
	if len(found) == 0 {
		env.Term.Info("no matching grants or break-glass sessions")
		return
	}

	if env.Term.ShortResults() {
		printOneLineEach(env, found)
		return
	}

	table := term.Table{Header: grantsHeader, Whole: true}
	for _, a := range found {
		cells := grantCells(env, a.Access)
		// Show the verdict only on a terminal, so that piped output stays backward compatible.
		if last := len(cells) - 1; env.Term.Columns() > 0 {
			cells[last] = withVerdict(a, cells[last])
		}
		table.Rows = append(table.Rows, cells)
	}

	columns := env.Term.Columns()
	if columns == 0 && !all {
		first, end := slices.Index(grantsHeader, "REQUESTED"), slices.Index(grantsHeader, "STATE")
		table.Header = slices.Concat(grantsHeader[:first], grantsHeader[end:])
		for i, row := range table.Rows {
			table.Rows[i] = slices.Delete(row, first, end)
		}
	}
	if columns == 0 || columns >= minTableWidth {
		env.Term.PrintTable(table)
		return
	}

	for i, row := range table.Rows {
		if i > 0 {
			env.Term.Result("")
		}
		env.Term.Card(grantCard(row))
	}
}

// printOneLineEach says who did what. It leaves out commands, because a part of one can mislead.
func printOneLineEach(env *cli.Env, found []reader.Grant) {
	table := term.Table{Header: []string{"ID", "USER", "FROM", "ROLE", "HOSTS", "APPROVERS", "STATE", "REASON", "DONE"},
		Optional: []string{"REASON", "APPROVERS"}}
	for _, a := range found {
		cells := grantCells(env, a.Access)
		cell := func(header string) term.Cell { return cells[slices.Index(grantsHeader, header)] }
		role := term.Cell{Text: cell("ROLE").Text, Tone: cell("AS").Tone}
		state := term.Cell{Text: cli.PlainStateOf(a.State, a.Command), Tone: cell("STATE").Tone}
		table.Rows = append(table.Rows, []term.Cell{cell("ID"), cell("PERSON"), {Text: env.Instant(cmp.Or(a.From, a.RequestedAt))}, role,
			cell("HOSTS"), cell("APPROVERS"), state, {Text: text.Shorten(cell("REASON").Text, shortReason)}, withVerdict(a, term.Cell{Text: a.Done()})})
	}
	env.Term.PrintTable(table)
	env.Term.Info("for the rest: pim-ssh audit show ID, or add --verbose")
}

// withVerdict puts a grant's verdict before its activity, unless it is verified.
func withVerdict(a reader.Grant, done term.Cell) term.Cell {
	if a.Verdict.State == verdict.Verified {
		return done
	}
	word := auditlog.VerdictCell(auditlog.ShownState(a.Verdict))
	return term.Cell{Text: word.Text + ": " + done.Text, Tone: word.Tone}
}

// grantCells returns a cell for each column of grantsHeader.
func grantCells(env *cli.Env, a *summary.Access) []term.Cell {
	id := a.ID
	mfa := ""
	if !summary.IsBreakglass(id) {
		id = cli.ShortID(a.ID)
		mfa = a.MFA.String()
	}
	instant := func(t statement.Time) string {
		if t == 0 {
			return ""
		}
		return env.Instant(t)
	}
	done := a.Done()
	if ran := a.Ran(); ran != "" {
		done += "; ran: " + ran
	} else if a.Command != "" {
		done += ": " + a.Command
	}
	as := term.Cell{Text: cli.List(auditlog.AccountsOf(a))}
	if a.ReachesEveryAccount() {
		as.Tone = term.Danger
	}

	row := []term.Cell{
		{Text: id},
		{Text: cli.List(a.People())},
		{Text: cmp.Or(string(a.Role), "("+a.Kind+")")},
		{Text: summary.Some(a.Where(), ",")},
		as,
		{Text: instant(a.From)},
		{Text: instant(a.Until)},
		{Text: cmp.Or(cli.List(a.Approvers), "nobody")},
		{Text: text.Shorten(a.Ticket, widestCell)},
		{Text: text.Shorten(cmp.Or(a.Reason, a.Drill), widestCell)},
		{Text: instant(a.RequestedAt)},
		{Text: mfa},
		{Text: a.ApprovalsText(instant)},
		endingCell(env, a),
		{Text: done},
	}

	for i := range row {
		row[i].Text = cmp.Or(row[i].Text, "-")
	}
	return row
}

func endingCell(env *cli.Env, a *summary.Access) term.Cell {
	cell := term.Cell{Text: text.Shorten(a.Ending(), 2*widestCell), Tone: term.Faint}
	cell.OnTerminal = env.Term.LocalTimes(cli.PlainStateOf(cell.Text, a.Command))
	switch a.State {
	case string(broker.PhaseRevoked):
		cell.Tone = term.Danger
	case string(broker.PhaseActive), string(broker.PhaseWaiting):
		cell.Tone = term.Normal
	case summary.BreakglassOpen:
		cell.Tone = term.Waiting
	}
	return cell
}

func grantCard(row []term.Cell) term.Card {
	card := term.Card{Title: row[0].Text}
	for i, cell := range row {
		if header := grantsHeader[i]; i > 0 && cell.Text != "-" {
			card.Fields = append(card.Fields, term.Field{Label: strings.ToLower(header), Tone: cell.Tone,
				Lines: []string{cmp.Or(cell.OnTerminal, cell.Text)}, Quoted: header == "REASON" || header == "TICKET"})
		}
	}
	return card
}
