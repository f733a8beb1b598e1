package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/carryover"
	"pim-ssh/broker/audit/replay"
	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/client"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
	"pim-ssh/cmd/pim-ssh/term"
)

func listCommand(env *cli.Env, dir *string) *cobra.Command {
	var flags SelectionFlags
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "list every event, or those of a time, person, host or role, one a line",
		Example: "  pim-ssh audit list --host db1 --since 2026-12-01 --until 2026-12-02",
		Args:    cli.NoArgs("pim-ssh audit list"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			read := flags.readLog
			if flags == (SelectionFlags{noIndex: flags.noIndex}) {
				read = readLog
			}
			log, err := read(cmd.Context(), env, *dir)
			if err != nil {
				return err
			}
			return log.printAll(env)
		},
	}
	flags.Add(cmd)
	return cmd
}

func (f SelectionFlags) readLog(ctx context.Context, env *cli.Env, dir string) (eventLog, error) {
	log := eventLog{result: replay.Verified{Failed: tiles.NoIndex}}
	s, err := f.open(ctx, env, dir)
	if err != nil {
		return log, err
	}
	s.Late = true
	log.err = s.Each(func(e event.Event, row summary.Event) error {
		log.events = append(log.events, loggedEvent{replay.Event{Event: e, Index: row.Index}, &row})
		return nil
	})
	return log, nil
}

func showCommand(env *cli.Env, dir *string) *cobra.Command {
	return &cobra.Command{
		Use:   "show ID",
		Short: "show everything that happened to one request, and whether each signature holds",
		Args:  cli.OneArg("ID", "pim-ssh audit list"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !hosts.IsEntry(args[0]) {
				if err := client.CheckID(args[0]); err != nil {
					return err
				}
			}
			log, err := readLogOf(cmd.Context(), env, *dir, args[0])
			if err != nil {
				return err
			}
			if hosts.IsEntry(args[0]) {
				return log.printEntry(env, args[0])
			}
			return log.printRequest(env, args[0])
		},
	}
}

// eventLog is the longest record, with as many of its events as could be read.
type eventLog struct {
	events []loggedEvent
	chain  policy.Chain
	result replay.Verified
	err    error // why the record is not sound; nil when it is
}

// loggedEvent is an event of the whole record, or one of a Selection: that has its row, and no chain.
type loggedEvent struct {
	replay.Event
	row *summary.Event
}

// all yields the rows with their events.
func (l eventLog) all(yield func(replay.Event, summary.Event) bool) {
	f := summary.NewFollower(l.chain)
	for _, e := range l.events {
		if e.row == nil {
			row, _ := f.Row(e.Event.Event)
			e.row = &row
		}
		for row := range e.row.Each {
			if !yield(e.Event, row) {
				return
			}
		}
	}
}

func readLog(ctx context.Context, env *cli.Env, dir string) (eventLog, error) {
	return readLogOf(ctx, env, dir, "")
}

// readLogOf leaves out the archive if a broker has the request or entry with an id from its first event on.
func readLogOf(ctx context.Context, env *cli.Env, dir, id string) (eventLog, error) {
	c, all, err := openRecords(ctx, env, dir)
	if err != nil {
		return eventLog{}, err
	}
	r := longest(all)
	if r.Err != nil {
		return eventLog{}, cli.Invalid("pim-ssh audit verify", "the record of %s: %v", r.Name, r.Err)
	}
	if id != "" && dir == "" && r.dropped.Size > 0 {
		from, err := r.Carryover()
		if err != nil {
			return eventLog{}, err
		}
		if log, err := replayLog(c, r, from); err != nil || log.begins(id, from.Size()) {
			env.Term.Info("the record was verified from event %d on, without the archive", from.Size())
			return log, err
		}
	}
	return replayLog(c, r, nil)
}

// begins reports whether a request or entry begins at an event or later.
func (l eventLog) begins(id string, first uint64) bool {
	return slices.ContainsFunc(l.events, func(e loggedEvent) bool {
		row := summary.Of(e.Event.Event)
		return e.Index >= first && row.BeginsThread() && summary.Question{ID: id}.HasThread(row.Thread())
	})
}

// replayLog reads a record behind a carryover, which may be nil. The log begins with the policies and enrolments in it.
func replayLog(c *cli.Connection, r Record, from *carryover.Carryover) (log eventLog, err error) {
	log.chain = c.Chain()
	for _, kept := range from.Kept() {
		if e, err := event.Decode(kept.Leaf); err == nil && summary.Of(e).Thread() == "" {
			log.events = append(log.events, loggedEvent{Event: replay.Event{Index: kept.Index, Event: e}})
		}
	}
	record := replay.Record{Source: r.Source, Signed: r.Signed, Pinned: c.Chain(), Now: c.Clock(), From: from}
	log.result, err = replay.Verify(record, func(e replay.Event) { log.events = append(log.events, loggedEvent{Event: e}) })
	if refusal := new(broker.Error); errors.Is(err, errNeedsArchive) && errors.As(err, &refusal) {
		return eventLog{}, refusal
	}
	if err != nil {
		log.err = cli.Invalid("pim-ssh audit verify", "the record of %s is not sound: %v", r.Name, err)
	}
	if len(log.events) == 0 {
		return log, log.err
	}
	return log, nil
}

// printJSON prints an event as the record has it, with its texts and with what only its row has. Of the rows of a
// batch only the first that is printed has the proof, which holds them all.
func printJSON(env *cli.Env, e event.Event, row summary.Event, isFirst bool) error {
	leaf, err := encodeForRow(e, row, isFirst)
	if err != nil {
		return err
	}
	var id string
	var report statement.Report
	if row.Place() > 0 {
		id, report = row.ID, row.Report()
	}
	more, err := json.Marshal(struct {
		Happened   statement.Time     `json:"happened"`
		About      statement.Person   `json:"about,omitzero"` // many events have a "person" who acted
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
	}{slices.Concat(leaf[:len(leaf)-1], []byte(","), more[1:]), row.SignIn}) // the record's members stay in their place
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

// printAll prints every event. It returns why the record is not sound.
func (l eventLog) printAll(env *cli.Env) error {
	var rows [][]string
	var last event.Event
	for e, row := range l.all {
		if env.JSON() {
			if err := printJSON(env, e.Event, row, e.Event != last); err != nil {
				return err
			}
			last = e.Event
			continue
		}
		mark := ""
		if e.Index >= l.result.Failed {
			mark = "!"
		}
		rows = append(rows, []string{idOf(e, row) + mark, row.At.String(), string(row.Kind),
			row.Actor, cli.ShortID(row.Request), whatOf(row)})
	}
	if len(rows) > 0 {
		env.Term.WholeTable([]string{"EVENT", "AT", "KIND", "WHO", "ABOUT", "WHAT"}, rows)
	}
	return l.err
}

// idOf returns the id of a row by the event's place in the record, which a forged event need not state.
func idOf(e replay.Event, row summary.Event) string {
	if row.Place() > 0 {
		return fmt.Sprintf("%d.%d", e.Index, row.Place())
	}
	return strconv.FormatUint(e.Index, 10)
}

// whatOf returns the last cell of a row. It ends with whom the event is about, unless that is who acted, and for a report
// with when it happened: scripts count on the columns and words before it.
func whatOf(row summary.Event) string {
	what, notes := row.What+row.ByPasskey(), cli.NonEmpty(cli.List(row.About()))
	if row.Why != "" {
		what += ": " + row.Why
	}
	if row.Kind == "HostReported" {
		what += sessionOf(row.Report())
		notes = append(notes, "at "+row.When().String())
	} else if len(notes) == 0 || notes[0] == row.Actor {
		return what
	}
	return what + " [" + strings.Join(notes, " ") + "]"
}

// sessionOf tells a login from a sudo run, and gives the name by which a recording refers to it.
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

// historyJSON is what `audit show -o json` prints of one request or entry.
type historyJSON struct {
	ID     string      `json:"id"`
	Sound  bool        `json:"sound"` // the whole record is
	Events []eventJSON `json:"events"`
}

type eventJSON struct {
	Index   uint64           `json:"index"`
	At      statement.Time   `json:"at"`
	Kind    broker.EventKind `json:"kind"`
	Who     string           `json:"who"`
	What    string           `json:"what"`
	Why     string           `json:"why"` // as a person wrote it
	Holds   bool             `json:"holds"`
	Verdict string           `json:"verdict"` // on its signatures, in words
	SignIn  *summary.SignIn  `json:"sign_in,omitzero"`

	Happened statement.Time   `json:"happened"`
	Person   statement.Person `json:"person,omitzero"` // whom it is about
	Passkey  string           `json:"passkey,omitzero"`
	ID       string           `json:"id"` // the index; in a batch INDEX.PLACE
}

// printRequest prints the events of one request and its grant. It returns why the record is not sound.
func (l eventLog) printRequest(env *cli.Env, id string) error {
	stem, err := stemOf(l.events, id)
	if err != nil {
		return err
	}
	history := historyJSON{ID: string(stem.Request()), Sound: l.err == nil}
	for e, row := range l.all {
		if row.Thread() != history.ID && !refusesFor(e.Event, stem) {
			continue
		}
		if row.Request == "" && row.Thread() != "" {
			row.What = strings.Replace(row.What, string(stem.Grant()), "it", 1)
		}
		history.Events = l.appendRow(history.Events, e, row)
	}
	return l.print(env, history)
}

// printEntry prints who entered a host by break-glass or at its console, when that was over, and who reviewed it.
func (l eventLog) printEntry(env *cli.Env, id string) error {
	history := historyJSON{ID: id, Sound: l.err == nil}
	for e, row := range l.all {
		if row.Entry == id {
			history.Events = l.appendRow(history.Events, e, row)
		}
	}
	if len(history.Events) == 0 {
		hint := "pim-ssh audit list"
		if !strings.Contains(id, "@") {
			hint = "pim-ssh audit show " + id + "@HOST"
		}
		return cli.Missing(hint, "the record has no entry %s", id)
	}
	return l.print(env, history)
}

// appendRow adds a row with the verdict on its event, which the rows of a batch share.
func (l eventLog) appendRow(to []eventJSON, e replay.Event, row summary.Event) []eventJSON {
	var verdict string
	var holds bool
	if n := len(to); n > 0 && to[n-1].Index == e.Index {
		verdict, holds = to[n-1].Verdict, to[n-1].Holds
	} else {
		verdict, holds = signatures(e, l.result.Failed)
	}
	// else the tree itself is wrong, and no event is known to be in it
	holds = holds && (l.err == nil || l.result.Failed != tiles.NoIndex)
	return append(to, eventJSON{e.Index, row.At, row.Kind, row.Actor, row.What, summary.Reason(e.Event), holds, verdict,
		row.SignIn, row.When(), row.Person, row.Passkey, idOf(e, row)})
}

func (l eventLog) print(env *cli.Env, history historyJSON) error {
	if env.JSON() {
		return cmp.Or(env.Term.JSON(history), l.err)
	}
	card := term.Card{Title: history.ID}
	for _, e := range history.Events {
		signer := []string{e.Verdict}
		if e.SignIn != nil {
			signer = append(signer, e.SignIn.Text())
		}
		when := fmt.Sprintf("%s %s", e.At, e.Kind)
		if e.Happened != e.At {
			when += fmt.Sprintf(", happened at %s", e.Happened)
		}
		card.Fields = append(card.Fields,
			term.Field{Label: "event " + e.ID, Lines: []string{when, e.sentence()}},
			term.Field{Lines: cli.NonEmpty(e.Why), Quoted: true}, term.Field{Lines: signer})
	}
	env.Term.Card(card)
	return l.err
}

func (e eventJSON) sentence() string {
	return summary.Event{Kind: e.Kind, Actor: e.Who, What: e.What, Passkey: e.Passkey}.Sentence()
}

// refusesFor reports whether an event refuses a statement about a request.
func refusesFor(e event.Event, stem broker.Stem) bool {
	refused, is := e.(*event.StatementRefused)
	if !is {
		return false
	}
	if refused.Statement == statement.KindRequest {
		return broker.StemOf(refused.Hash) == stem
	}
	var about struct {
		Request string `json:"request"`
		Grant   string `json:"grant"`
	}
	if err := json.Unmarshal(refused.Proof.Payload, &about); err != nil { // the payload has more members
		return false
	}
	if hash, err := statement.ParseHash(about.Request); err == nil {
		return broker.StemOf(hash) == stem
	}
	return about.Request == string(stem.Request()) || about.Grant == string(stem.Grant())
}

// stemOf finds the one request whose id begins with what was typed.
func stemOf(events []loggedEvent, id string) (broker.Stem, error) {
	var found []broker.Stem
	for _, logged := range events {
		e := logged.Event
		stem := summary.Describe(e.Event).Stem
		if refused, is := e.Event.(*event.StatementRefused); is && refused.Statement == statement.KindRequest {
			stem = broker.StemOf(refused.Hash)
		}
		if stem != "" && strings.HasPrefix(string(stem), client.BareID(id)) && !slices.Contains(found, stem) {
			found = append(found, stem)
		}
	}
	switch len(found) {
	case 0:
		return "", cli.Missing("pim-ssh audit list", "the record has no request %s", id)
	case 1:
		return found[0], nil
	}
	return "", broker.Refusef(broker.Conflict, "type more of the id", "%s could be %s or %s", id, found[0].Request(),
		found[1].Request())
}
