package playback

import (
	"context"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// listView prints a line for each recording.
type listView struct {
	env     *cli.Env
	heading *heading
	rows    [][]term.Cell
}

func (v *listView) begin(h *heading) error {
	v.heading = h
	return nil
}

func (v *listView) event(context.Context, recording.Event) error { return nil }

func (v *listView) remark(accesscheck.Remark) error { return nil }

func (v *listView) end(s state) error {
	h := v.heading
	if v.env.JSON() {
		return v.env.Term.JSON(headingJSON{"recording", h, s})
	}

	lasted := ""
	if h.Until != 0 {
		lasted = max(0, h.Until.Sub(h.Began)).Text()
	}
	account := term.Cell{Text: string(h.Account)}
	if h.Account == "root" {
		account.Tone = term.Danger
	}

	row := term.Cells(shortID(h.Recording), shortGrant(h.Grant), h.Person, string(h.Host), h.Session)
	v.rows = append(v.rows, append(row, account, term.Cell{Text: v.env.Instant(h.Began)}, term.Cell{Text: lasted}, s.cell(auditlog.ShownState(h.Verdict)),
		term.Cell{Text: text.Shorten(h.what(), 200)}))
	return nil
}

// cell returns a recording's cell in the STATE column. On a terminal it shows the verdict v, such as "verified". Piped
// output shows s, such as "sound", for backward compatibility.
func (s state) cell(v verdict.State) term.Cell {
	word := auditlog.VerdictCell(v)
	if s == running || s == expired {
		word.Text += " (" + string(s) + ")"
	}
	return term.Cell{Text: string(s), OnTerminal: word.Text, Tone: word.Tone}
}

func (v *listView) close() error {
	if len(v.rows) > 0 {
		v.env.Term.PrintTable(term.Table{
			Header: []string{"RECORDING", "GRANT", "PERSON", "HOST", "SESSION", "AS", "BEGAN", "LASTED", "STATE", "WHAT"},
			Rows:   v.rows, Optional: []string{"SESSION", "LASTED"}, Whole: true})
	}
	return nil
}
