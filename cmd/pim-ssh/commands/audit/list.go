package audit

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func listCommand(env *cli.Env, dir *string) *cobra.Command {
	var flags auditlog.SelectionFlags
	cmd := &cobra.Command{
		Use:   "list",
		Short: "list events, optionally filtered by time, user, host or role",
		Example: `  pim-ssh audit list --since today
  pim-ssh audit list --user alice --since 7d
  pim-ssh audit list --host db1 --since 2026-12-01 --until 2026-12-02`,
		Args: cli.NoArgs("pim-ssh audit list"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			list := listing{env: env}
			if cmp.Or(flags.Since, flags.Until, flags.Person, flags.Host, flags.Role) == "" {
				return auditlog.PrintFailure(env, list.printAll(cmd.Context(), *dir), nil)
			}
			return auditlog.PrintFailure(env, list.printSelected(cmd.Context(), flags, *dir), nil)
		},
	}
	flags.Add(cmd)
	cli.RedirectFlag(cmd, env)
	return cmd
}

// alignedRows is how many rows a listing buffers, so that their columns can be aligned, before it prints them.
const alignedRows = 100_000

// listing prints rows as they are read.
type listing struct {
	env      *cli.Env
	last     event.Event // the previous row's event; a batch of reports gives several rows
	waiting  []listedRow
	hasBegun bool // whether the header has been printed
}

type listedRow struct {
	index   uint64
	unsound bool
	cells   []term.Cell
}

// printAll prints every event. If the audit log fails verification, it returns the reason.
func (l *listing) printAll(ctx context.Context, dir string) error {
	c, logs, err := auditlog.OpenLogs(ctx, l.env, dir)
	if err != nil {
		return err
	}

	var failed error
	f := summary.NewFollower(c.Chain())
	failedAt, err := logs.Replay(ctx, func(e reader.Event) {
		whole, _ := f.Row(e.Event)
		for row := range whole.Each {
			if failed == nil {
				failed = l.add(e, row)
			}
		}
	})

	if !errors.Is(err, reader.ErrNeedsArchive) {
		l.flush(failedAt)
	}
	return cmp.Or(failed, err)
}

func (l *listing) printSelected(ctx context.Context, flags auditlog.SelectionFlags, dir string) error {
	s, err := flags.Open(ctx, l.env, dir)
	if err != nil {
		return err
	}
	s.Late = true
	err = s.Each(func(e event.Event, row summary.Event) error {
		return l.add(reader.Event{Event: e, Index: row.Index}, row)
	})
	l.flush(reader.NoIndex)
	return cmp.Or(err, checkCoverage(l.env, s))
}

func (l *listing) add(e reader.Event, row summary.Event) error {
	if l.env.JSON() {
		isFirst := e.Event != l.last
		l.last = e.Event
		return printJSON(l.env, e.Event, row, isFirst)
	}

	l.waiting = append(l.waiting, listedRow{e.Index, e.Failed, term.Cells(idOf(e, row), l.env.Instant(row.At),
		string(row.Kind), row.Actor, cli.ShortID(row.Request), whatOf(l.env, row))})
	if len(l.waiting) == alignedRows {
		l.flush(reader.NoIndex)
	}
	return nil
}

// flush prints the buffered rows, and marks with "!" those that failed verification.
//
// Some faults are found only after the whole audit log has been read. The caller then sets "failed" to the index of the
// faulty event, and flush marks all rows from that event onwards. Otherwise the caller passes reader.NoIndex.
func (l *listing) flush(failed uint64) {
	if len(l.waiting) == 0 {
		return
	}

	table := term.Table{Header: []string{"EVENT", "AT", "KIND", "WHO", "ABOUT", "WHAT"}, Optional: []string{"KIND"}, Whole: true}
	for _, row := range l.waiting {
		if row.unsound || row.index >= failed {
			row.cells[0] = term.Cell{Text: row.cells[0].Text + "!", Tone: term.Danger}
		}
		table.Rows = append(table.Rows, row.cells)
	}
	// Piped output has only one header. So in later batches, print the first row in place of the header.
	if l.hasBegun && l.env.Term.Columns() == 0 {
		for i, cell := range table.Rows[0] {
			table.Header[i] = cell.Text
		}
		table.Rows = table.Rows[1:]
	}

	l.env.Term.PrintTable(table)
	l.waiting = nil
	l.hasBegun = true
}

// printJSON prints one row as JSON: the event e, plus some fields from row. Reason codes are replaced by their text.
//
// An event with a batch of host reports has one row per report. The batch's signed message is printed only in the first
// row, for which isFirst is set.
func printJSON(env *cli.Env, e event.Event, row summary.Event, isFirst bool) error {
	leaf, err := encodeForRow(e, row, isFirst)
	if err != nil {
		return err
	}

	var id string
	var report statement.Report
	if row.Place() > 0 {
		id = row.ID
		report = row.Report()
	}
	more, err := json.Marshal(struct {
		Happened statement.Time `json:"happened"`
		// About is the user that the event concerns. Its JSON key cannot be "person", because many events already use
		// that key for the user who acted.
		About      statement.Person   `json:"about,omitzero"`
		Custodians []statement.Person `json:"custodians,omitempty"`
		Passkey    string             `json:"passkey,omitzero"`
		ID         string             `json:"id,omitzero"`
		Report     statement.Report   `json:"report,omitzero"`
	}{row.When(), row.Person, row.Custodians, row.Passkey, id, report})
	if err != nil {
		return err
	}

	return env.Term.JSON(struct {
		Event  jsontext.Value  `json:",embed"`
		SignIn *summary.SignIn `json:"sign_in,omitzero"`
	}{slices.Concat(leaf[:len(leaf)-1], []byte(","), more[1:]), row.SignIn}) // merge the two JSON objects as text, to keep the event's field order
}

func encodeForRow(e event.Event, row summary.Event, isFirst bool) ([]byte, error) {
	if isFirst {
		return event.Encode(event.WithTexts(e))
	}
	return json.Marshal(struct {
		event.Header `json:",embed"`
		Host         string `json:"host"`
	}{e.Head(), row.Actor})
}

// whatOf returns the text of a row's WHAT column.
//
// The text may end with a note such as "[alice at 10:31 CET]". The name is the user that the event is about, unless
// that user is the actor. The time appears only for a host's report, and says when the reported action happened. The
// note comes last, because scripts rely on the position of the text before it.
func whatOf(env *cli.Env, row summary.Event) string {
	what := row.What
	if env.Term.Columns() > 0 { // scripts may match the released text
		what = env.Term.LocalTimes(cli.PlainState(summary.ShownWhat(row)))
	}
	what += row.CommandNote() + row.ByPasskey()
	notes := cli.NonEmpty(cli.List(row.About()))
	if row.Why != "" {
		what += ": " + row.Why
	}
	if row.Kind == "HostReported" {
		what += sessionOf(row.Report())
		notes = append(notes, "at "+env.Instant(row.When()))
	} else if len(notes) == 0 || notes[0] == row.Actor {
		return what
	}
	return what + " [" + strings.Join(notes, " ") + "]"
}

// sessionOf returns a suffix such as " (s-3, sshd)" for a host's report about a session. The first part is the
// session's name, which recordings refer to. The second is the PAM service, which tells a login from a sudo run.
func sessionOf(r statement.Report) string {
	names := slices.Concat(cli.NonEmpty(r.Session), cli.NonEmpty(r.Service))
	switch r.What {
	case statement.SessionOpened, statement.SessionClosed, statement.SessionRefused:
		if len(names) > 0 {
			return " (" + strings.Join(names, ", ") + ")"
		}
	}
	return ""
}

// checkCoverage prints the period that a list of events covers, because such a list has no verdict that would say so.
// The list is incomplete if the audit log has a gap in that period, such as one caused by a restore from backup.
func checkCoverage(env *cli.Env, s *reader.Selection) error {
	auditlog.PrintPeriod(env, s.Covered())
	gaps, err := s.LogGaps()
	for _, gap := range gaps {
		env.Term.Warn("%s; to check the hosts too, run: pim-ssh audit grants", gap)
	}
	if err != nil {
		return fmt.Errorf("%w: cannot tell whether events are missing: %v", cli.ErrIncomplete, err)
	}
	return auditlog.VerdictError(verdict.Of(gaps...), false)
}
