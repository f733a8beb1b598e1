package reader

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Event is an audit log event, together with what the replay knew at that point, such as the policy in force.
type Event = verifylog.Event

// NoIndex is a placeholder for an event index, meaning that there is no such event.
const NoIndex = tiles.NoIndex

// Replay compares the brokers' logs, and replays every decision in the longest log. The callback gets every event
// before the log as a whole is verified. Replay returns the index of the first event that failed, or NoIndex.
func (l *Logs) Replay(ctx context.Context, each func(Event)) (failedAt uint64, err error) {
	r, err := l.agreed(ctx)
	if err != nil {
		return NoIndex, err
	}
	return l.replay(r, nil, each)
}

// replay verifies a log by repeating its decisions. The caller must already have compared the log with other
// checkpoints, using Logs.agreed. The replay starts after the given archive snapshot, or at the first event if the
// snapshot is nil.
func (l *Logs) replay(r Log, from *carryover.Snapshot, each func(Event)) (failedAt uint64, err error) {
	result, err := verifylog.Verify(verifylog.AuditLog{Source: r.Source, Signed: r.Signed, Pinned: l.config.Chain(),
		Now: l.config.clock(), From: from}, each)
	return result.Failed, replayError(r, err)
}

// replayError turns an error from verifylog.Verify into one for users.
func replayError(r Log, err error) error {
	if refusal := new(broker.Error); errors.Is(err, ErrNeedsArchive) && errors.As(err, &refusal) {
		return refusal
	}
	if file := new(tiles.Fault); errors.As(err, &file) && file.Where != "" && broker.KindOf(file.Err) == broker.Unavailable {
		return file.Err // the broker stopped answering, which says nothing about its log
	}
	if errors.Is(err, event.ErrUnknownVersion) {
		return verifylog.TooOld("the audit log of "+r.Name, err)
	}
	if err != nil {
		return failed(verifyHint, "the audit log of %s failed verification: %v", r.Name, err)
	}
	return nil
}

// History is the events of one request and its grant, or of one break-glass or console session.
type History struct {
	ID      string // the full id of the request or session
	Rows    []Row
	From    uint64          // the index of the first event that was read
	Err     error           // why the log failed verification; nil if it did not
	Verdict verdict.Verdict // the verdict on the log itself

	restores []*event.EpochBegun
}

// Row is one line in a History, normally for one event. An event with a batch of host reports gives one Row for each
// report.
type Row struct {
	summary.Event
	Logged     Event
	Signatures string // who signed the event's message, in words
	Holds      bool   // the signatures are valid, and the log verifies up to this event
}

// History compares the logs, replays the longest, and returns the events of the request or session that matches id.
func (l *Logs) History(ctx context.Context, id string) (History, error) {
	log, err := l.readLogOf(ctx, id)
	if err != nil {
		return History{}, err
	}

	h := History{ID: id, From: log.from, Err: log.err, Verdict: l.Verdict(), restores: log.restores}
	if log.err != nil {
		h.Verdict = failure("", log.err).And(h.Verdict)
	}

	var stem broker.Stem
	if !summary.IsBreakglass(id) {
		if stem, err = log.stemOf(id); err != nil {
			return h, err
		}
		h.ID = string(stem.Request())
	}

	for _, e := range log.events {
		text, holds := signatures(e.Event, log.failedAt)
		// If verification failed without blaming a particular event, the Merkle tree itself is wrong. Then no event is
		// proved to be in the log.
		holds = holds && (log.err == nil || log.failedAt != NoIndex)
		for row := range e.row.Each {
			if row.Thread() == h.ID || row.Entry == id || (stem != "" && refusedStem(e.Event.Event) == stem) {
				h.Rows = append(h.Rows, Row{row, e.Event, text, holds})
			}
		}
	}

	if len(h.Rows) == 0 {
		hint := "pim-ssh audit list"
		if strings.HasPrefix(id, "d-") {
			hint = "pim-ssh show " + id // lists the drill's sessions
		} else if !strings.Contains(id, "@") {
			hint = "pim-ssh audit show " + id + "@HOST"
		}
		return h, log.notFound(hint, "break-glass or console session", id)
	}
	return h, nil
}

// eventLog holds a log's events about the requests or sessions that match an id.
type eventLog struct {
	events   []loggedEvent
	restores []*event.EpochBegun
	from     uint64 // the index of the first event that was read
	failedAt uint64
	err      error // why the log failed verification
}

// notFound returns the error for an unknown id. It names the latest restore, which may be the cause.
func (l *eventLog) notFound(hint, what, id string) error {
	cause := ""
	if n := len(l.restores); n > 0 {
		cause = "; " + restoreGap(0, l.restores[n-1].At).String()
	}
	return broker.Refusef(broker.Missing, hint, "no such %s in the audit log: %s%s", what, id, cause)
}

type loggedEvent struct {
	Event
	row summary.Event
}

// readLogOf replays the log and collects the events that match id. It reads the archive only if the broker no longer
// has the first event of that request or session.
func (l *Logs) readLogOf(ctx context.Context, id string) (eventLog, error) {
	r, err := l.agreed(ctx)
	if err != nil {
		return eventLog{}, err
	}

	if l.client != nil && r.dropped.Size > 0 {
		from, err := r.ArchiveSnapshot()
		if err != nil {
			return eventLog{}, err
		}
		log, err := l.replayLog(r, from, id)
		if err != nil || slices.ContainsFunc(log.events, func(e loggedEvent) bool { return e.row.BeginsThread() }) {
			return log, err
		}
	}
	return l.replayLog(r, nil, id)
}

// replayLog replays a log and collects the events that match id. If an archive snapshot is given, the replay starts
// after it.
func (l *Logs) replayLog(r Log, from *carryover.Snapshot, id string) (eventLog, error) {
	log := eventLog{from: from.Size()}
	f := summary.NewFollower(l.config.Chain())
	isEmpty := true
	for _, kept := range from.Kept() {
		// Load the snapshot's policies and enrolments, but not its requests and sessions.
		if e, err := event.Decode(kept.Leaf); err == nil && summary.Of(e).Thread() == "" {
			f.Row(e)
		}
	}

	log.failedAt, log.err = l.replay(r, from, func(e verifylog.Event) {
		isEmpty = false
		if begun, isRestore := e.Event.(*event.EpochBegun); isRestore {
			log.restores = append(log.restores, begun)
		}
		log.addIfAbout(id, f, e)
	})
	if isEmpty || (log.err != nil && !errors.Is(log.err, ErrFailed)) {
		return log, log.err
	}
	return log, nil
}

// addIfAbout adds an event to l if the event is about the request or session with the given ID. Events about other
// requests and sessions are not passed to the Follower f. It would remember them all, and memory use would grow with
// the log.
func (l *eventLog) addIfAbout(id string, f *summary.Follower, e verifylog.Event) {
	q := summary.Question{ID: id}
	row := summary.Of(e.Event)
	refused := refusedStem(e.Event)
	isAbout := q.HasThread(row.Thread()) || row.Entry == id || (refused != "" && q.HasThread(string(refused.Request())))
	if isAbout || row.Thread() == "" {
		row, _ = f.Row(e.Event)
	}
	if isAbout {
		l.events = append(l.events, loggedEvent{e, row})
	}
}

// refusedStem returns the request that a refused message was about, as an ID without its r- prefix. It returns "" if
// the event is not the refusal of such a message.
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
	if err := json.Unmarshal(refused.Proof.Payload, &about); err != nil { // not DecodeStrict, because the payload has other fields too
		return ""
	}
	if hash, err := statement.ParseHash(about.Request); err == nil {
		return broker.StemOf(hash)
	}
	return cmp.Or(broker.RequestID(about.Request).Stem(), broker.GrantID(about.Grant).Stem())
}

// stemOf finds the one request whose id begins with what was typed.
func (l *eventLog) stemOf(id string) (broker.Stem, error) {
	var found []broker.Stem
	for _, logged := range l.events {
		e := logged.Event
		stem := summary.Of(e.Event).Request.Stem()
		if refused, is := e.Event.(*event.StatementRefused); is && refused.Statement == statement.KindRequest {
			stem = broker.StemOf(refused.Hash)
		}
		if stem != "" && strings.HasPrefix(string(stem), client.BareID(id)) {
			found = lists.AppendNew(found, stem)
		}
	}

	switch len(found) {
	case 0:
		return "", l.notFound("pim-ssh audit list", "request", id)
	case 1:
		return found[0], nil
	}
	return "", broker.Refusef(broker.Conflict, "type more of the id", "%s could be %s or %s", id, found[0].Request(),
		found[1].Request())
}

// VerdictOn returns the overall verdict for a result of Logs.History. It covers both the audit log and the grant or
// session that the history is about, if there is one.
func (l *Logs) VerdictOn(ctx context.Context, h History) (verdict.Verdict, error) {
	if h.Err != nil {
		return h.Verdict, nil
	}

	s := Selection{ID: h.ID}
	answer := Answer{}
	err := s.Open(ctx, l)
	if err == nil {
		answer, err = s.Answer(ctx, nil)
	}

	switch {
	case errors.Is(err, ErrNeedsArchive):
		l.incomplete(EventsNotChecked, "", "the hosts' reports were not checked: %v", err)
	case broker.KindOf(err) != broker.Missing:
		return answer.Verdict, err
	default:
		return l.Verdict().And(checkUnused(h)).And(checkRestores(h)), nil
	}
	return l.Verdict(), nil
}

// checkUnused checks that no host has reported a login or sudo run for a request that, according to the log, was never
// granted. If a host has, the verdict is incomplete.
func checkUnused(h History) verdict.Verdict {
	for _, row := range h.Rows {
		if r := row.Report(); r.Grant != "" && isActivity(r) {
			return verdict.Of(verdict.Reason{State: verdict.Incomplete, Code: GrantMissing, Grant: broker.GrantID(r.Grant), Host: r.Host, From: r.At,
				Text: fmt.Sprintf("%s reports a session under %s at %s, but the audit log has no such grant", r.Host, r.Grant, r.At)})
		}
	}
	return verdict.Of()
}

// checkRestores handles a request that has no grant in the log. It returns an incomplete verdict if a restore from
// backup may have lost the grant. That is possible if the request was still pending in the backup, or if the request is
// known only from host reports after the restore. A restore ends all pending requests, so those have events both in
// the backup and after it.
func checkRestores(h History) verdict.Verdict {
	first := h.Rows[0]
	last := h.Rows[len(h.Rows)-1]
	for _, restore := range slices.Backward(h.restores) {
		if firstAfterBackup(restore) <= last.Index && (restore.Index > first.Index || first.Kind == "HostReported") {
			return verdict.Of(restoreGap(0, restore.At))
		}
	}
	return verdict.Of()
}
