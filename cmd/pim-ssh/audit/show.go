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
	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/archive/carryover"
	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/audit/verifylog"
	"pim-ssh/broker/client"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
	"pim-ssh/cmd/pim-ssh/term"
)

func showCommand(env *cli.Env, dir *string) *cobra.Command {
	return &cobra.Command{
		Use:   "show ID",
		Short: "show the full history of one request, and verify its signatures",
		Example: `  pim-ssh audit show r-k7q2
  # A break-glass or console session
  pim-ssh audit show e-1@db1`,
		Args: cli.OneArg("ID", "pim-ssh audit list"),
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

// eventLog is what the longest record has about the requests or entries that an id fits.
type eventLog struct {
	events []loggedEvent
	from   uint64 // the events before this one were not read
	result verifylog.Verified
	err    error // why the record is not sound; nil when it is
}

type loggedEvent struct {
	verifylog.Event
	row summary.Event
}

// all yields the rows with their events.
func (l eventLog) all(yield func(verifylog.Event, summary.Event) bool) {
	for _, e := range l.events {
		for row := range e.row.Each {
			if !yield(e.Event, row) {
				return
			}
		}
	}
}

func openLongest(ctx context.Context, env *cli.Env, dir string) (*cli.Connection, Record, error) {
	c, all, err := openRecords(ctx, env, dir)
	if err != nil {
		return nil, Record{}, err
	}
	r := longest(all)
	if r.Err != nil {
		return nil, r, cli.Invalid("pim-ssh audit verify", "the audit log of %s: %v", r.Name, r.Err)
	}
	return c, r, nil
}

// readLogOf leaves out the archive if a broker has the request or entry with an id from its first event on.
func readLogOf(ctx context.Context, env *cli.Env, dir, id string) (eventLog, error) {
	c, r, err := openLongest(ctx, env, dir)
	if err != nil {
		return eventLog{}, err
	}
	if dir == "" && r.dropped.Size > 0 {
		from, err := r.Carryover()
		if err != nil {
			return eventLog{}, err
		}
		log, err := replayLog(c, r, from, id)
		if err != nil {
			return log, err
		}
		if slices.ContainsFunc(log.events, func(e loggedEvent) bool { return e.row.BeginsThread() }) {
			env.Term.Info("the audit log was verified from event %d onwards, without the archive", from.Size())
			return log, nil
		}
	}
	return replayLog(c, r, nil, id)
}

// replayLog reads a record behind a carryover, which may be nil.
func replayLog(c *cli.Connection, r Record, from *carryover.Carryover, id string) (eventLog, error) {
	log, f, isEmpty := eventLog{from: from.Size()}, summary.NewFollower(c.Chain()), true
	for _, kept := range from.Kept() {
		if e, err := event.Decode(kept.Leaf); err == nil && summary.Of(e).Thread() == "" { // policies and enrolments
			f.Row(e)
		}
	}
	log.result, log.err = replayRecord(c, r, from, func(e verifylog.Event) {
		isEmpty = false
		log.addIfAbout(id, f, e)
	})
	if isEmpty || errors.Is(log.err, errNeedsArchive) {
		return log, log.err
	}
	return log, nil
}

// addIfAbout shows the follower no other request or entry, so that memory does not grow with the record.
func (l *eventLog) addIfAbout(id string, f *summary.Follower, e verifylog.Event) {
	q, row := summary.Question{ID: id}, summary.Of(e.Event)
	refused := refusedStem(e.Event)
	isAbout := q.HasThread(row.Thread()) || row.Entry == id || refused != "" && q.HasThread(string(refused.Request()))
	if isAbout || row.Thread() == "" {
		row, _ = f.Row(e.Event)
	}
	if isAbout {
		l.events = append(l.events, loggedEvent{e, row})
	}
}

// replayRecord is verifylog.Verify with errors for people. errNeedsArchive is no verdict on the record.
func replayRecord(c *cli.Connection, r Record, from *carryover.Carryover, each func(verifylog.Event)) (verifylog.Verified, error) {
	result, err := verifylog.Verify(verifylog.Record{Source: r.Source, Signed: r.Signed, Pinned: c.Chain(), Now: c.Clock(), From: from}, each)
	if refusal := new(broker.Error); errors.Is(err, errNeedsArchive) && errors.As(err, &refusal) {
		return result, refusal
	}
	if err != nil {
		err = cli.Invalid("pim-ssh audit verify", "the audit log of %s failed verification: %v", r.Name, err)
	}
	return result, err
}

// idOf returns the id of a row by the event's place in the record, which a forged event need not state.
func idOf(e verifylog.Event, row summary.Event) string {
	if row.Place() > 0 {
		return fmt.Sprintf("%d.%d", e.Index, row.Place())
	}
	return strconv.FormatUint(e.Index, 10)
}

// historyJSON is what `audit show -o json` prints of one request or entry.
type historyJSON struct {
	ID     string      `json:"id"`
	Sound  bool        `json:"sound"` // the record is, behind From
	Events []eventJSON `json:"events"`
	From   uint64      `json:"from,omitzero"` // the events before this one were not verified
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
	history := historyJSON{ID: string(stem.Request()), Sound: l.err == nil, From: l.from}
	for e, row := range l.all {
		if row.Thread() != history.ID && refusedStem(e.Event) != stem {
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
	history := historyJSON{ID: id, Sound: l.err == nil, From: l.from}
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
		return cli.Missing(hint, "no such break-glass or console session in the audit log: %s", id)
	}
	return l.print(env, history)
}

// appendRow adds a row with the verdict on its event, which the rows of a batch share.
func (l eventLog) appendRow(to []eventJSON, e verifylog.Event, row summary.Event) []eventJSON {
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
		when := fmt.Sprintf("%s %s", env.Instant(e.At), e.Kind)
		if e.Happened != e.At {
			when += ", happened at " + env.Instant(e.Happened)
		}
		tone := term.Faint
		if !e.Holds {
			tone = term.Danger
		}
		e.What = shownWhat(env, e.Kind, e.What)
		card.Fields = append(card.Fields,
			term.Field{Label: "event " + e.ID, Lines: []string{when, e.sentence()}},
			term.Field{Lines: cli.NonEmpty(e.Why), Quoted: true}, term.Field{Lines: signer, Tone: tone})
	}
	env.Term.Card(card)
	return l.err
}

func (e eventJSON) sentence() string {
	return summary.Event{Kind: e.Kind, Actor: e.Who, What: e.What, Passkey: e.Passkey}.Sentence()
}

// refusedStem returns the request about which an event refuses a statement; "" for any other event.
func refusedStem(e event.Event) broker.Stem {
	refused, is := e.(*event.StatementRefused)
	if !is {
		return ""
	}
	if refused.Statement == statement.KindRequest {
		return broker.StemOf(refused.Hash)
	}
	var about struct {
		Request string `json:"request"`
		Grant   string `json:"grant"`
	}
	if err := json.Unmarshal(refused.Proof.Payload, &about); err != nil { // the payload has more members
		return ""
	}
	if hash, err := statement.ParseHash(about.Request); err == nil {
		return broker.StemOf(hash)
	}
	return cmp.Or(broker.RequestID(about.Request).Stem(), broker.GrantID(about.Grant).Stem())
}

// stemOf finds the one request whose id begins with what was typed.
func stemOf(events []loggedEvent, id string) (broker.Stem, error) {
	var found []broker.Stem
	for _, logged := range events {
		e := logged.Event
		stem := summary.Of(e.Event).Request.Stem()
		if refused, is := e.Event.(*event.StatementRefused); is && refused.Statement == statement.KindRequest {
			stem = broker.StemOf(refused.Hash)
		}
		if stem != "" && strings.HasPrefix(string(stem), client.BareID(id)) && !slices.Contains(found, stem) {
			found = append(found, stem)
		}
	}
	switch len(found) {
	case 0:
		return "", cli.Missing("pim-ssh audit list", "no such request in the audit log: %s", id)
	case 1:
		return found[0], nil
	}
	return "", broker.Refusef(broker.Conflict, "type more of the id", "%s could be %s or %s", id, found[0].Request(),
		found[1].Request())
}
