package server

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/netip"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/inflight"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// Limits of watch streams. A stream has no queue: it reads the next batch of events only after sending the previous
// one, so a slow client holds just one batch in memory. A client is disconnected if a write takes too long, and can
// then resume from the index that it had reached.
const (
	batch           = 64 // events read at once
	frameTimeout    = 10 * time.Second
	heartbeatGrid   = 250 * time.Millisecond
	watchersPerName = 8
	watchersTotal   = 20_000
	// watchersSignedIn limits the total number of streams opened with an SSO token. Otherwise a company's many SSO
	// users could reach watchersTotal, and leave no streams for the hosts.
	watchersSignedIn = 4000
)

// errGone ends a stream whose client disconnected or read too slowly. The client can reconnect and resume where it
// stopped.
var errGone = errors.New("the stream's reader disconnected")

// streamCounts counts open streams by their readers' names.
type streamCounts struct{ all, signedIn inflight.Counter[string] }

// add counts one more stream, or refuses it. The caller calls release when the stream has ended.
func (w *streamCounts) add(name string, signedIn bool) (release func(), err error) {
	releaseAll, ok := w.all.Take(name, inflight.Limits{Total: watchersTotal, PerKey: watchersPerName})
	if ok && !signedIn {
		return releaseAll, nil
	}
	if ok {
		if releaseSSO, ok := w.signedIn.Take(name, inflight.Limits{Total: watchersSignedIn, PerKey: watchersPerName}); ok {
			return func() { releaseSSO(); releaseAll() }, nil
		}
		releaseAll()
	}
	return nil, broker.Refusef(broker.Unavailable, "close another watch stream, or try another broker",
		"too many watch streams")
}

// cachedEvents is how many decoded events are cached, because all streams read the same ones at about the same time.
const cachedEvents = 1024

// decodeEvent returns the event at an index. Streams share the result, so nobody may change it.
func (s *Server) decodeEvent(index uint64, leaf []byte) (event.Event, error) {
	if known, isKnown := s.events.Get(index); isKnown {
		return known, nil
	}

	decode := event.Decode
	// Decode host reports without validating them again. They make up most of the log, so this saves a lot of work.
	if event.MayBeKind(leaf[:min(len(leaf), 128)], "HostReported") {
		decode = event.DecodeUnchecked
	}
	event, err := decode(leaf)
	if err != nil {
		return nil, err
	}
	s.events.Add(index, event)
	return event, nil
}

// readEvents returns one batch of events from an index on, and a channel that is closed when more are committed.
func (s *Server) readEvents(index uint64) ([]event.Event, <-chan struct{}, error) {
	leaves, grown, err := s.cluster.Events(index, batch)
	if err != nil {
		return nil, nil, err
	}
	events := make([]event.Event, len(leaves))
	for i, leaf := range leaves {
		if events[i], err = s.decodeEvent(index+uint64(i), leaf); err != nil {
			return nil, nil, err
		}
	}
	return events, grown, nil
}

// streamReader is the user or host at the other end of a watch stream. It converts events to the frames that this
// reader may see.
type streamReader interface {
	// name identifies the user or host, for the limit on open streams per client.
	name() string
	// checkAccess returns an error if the reader has no access in this state. It is called before every batch.
	checkAccess(*fsm.State) error
	// canResume reports whether a client that missed this many events should have them replayed. If not, the client is
	// sent the result of hostReader.openingFrames instead.
	canResume(events uint64) bool
	// resumingFrames returns the frames to send first when a client resumes a stream, before the missed events are
	// replayed.
	resumingFrames(*fsm.State) []watch.Frame
	// frames converts consecutive events to frames. The given state already includes those events.
	//
	// The method runs under the state's lock, so it must not read the audit log. If it needs data from the log, it
	// returns errReadLog. The caller then calls readLog and tries again.
	frames(*fsm.State, []event.Event) ([]watch.Frame, error)
	// readLog is called after frames has returned errReadLog, and loads the missing data from the audit log. It runs
	// without the state's lock.
	readLog(context.Context) error
}

// errReadLog is returned by streamReader.frames when readLog must be called first.
var errReadLog = errors.New("the log has to be read first")

// watch answers GET /v1/watch. It streams frames until the user disconnects, is too slow, or may no longer read.
func (s *Server) watch(w http.ResponseWriter, r *http.Request) (any, error) {
	shown, err := s.openRead(r)
	if err == nil && shown.session != nil && !shown.session.Body.Header().SignIn.IsZero() {
		// Do an empty read as this user, because that fetches the identity provider's keys if the SSO token needs them.
		err = s.readAs(r.Context(), &shown, func(personRead) error { return nil })
	}
	if err != nil {
		return nil, err
	}
	return nil, s.serveStream(w, r, &personReader{read: shown, opened: s.now(), now: s.now, log: s.eventsOrKept}, func() {})
}

// serveStream streams frames to a reader. It calls admitted() after authorising the reader and before the first frame.
func (s *Server) serveStream(w http.ResponseWriter, r *http.Request, who streamReader, admitted func()) error {
	after, given, err := number(r, "after")
	if err != nil {
		return err
	}

	st := &stream{server: s, reader: who, out: w, control: http.NewResponseController(w)}
	opening, err := st.authorise(r.Context(), after, given)
	if err != nil {
		return err
	}

	// The reader's name and signer are known only after authorise.
	person, isPerson := who.(*personReader)
	name := who.name()
	signedIn := isPerson && !person.signer.Listed()
	release, err := s.streams.add(name, signedIn)
	if err != nil {
		return err
	}
	defer release()
	defer keepConnection(r.Context())()

	if host, is := who.(*hostReader); is {
		var remove, unsubscribe func()
		st.copyAt, remove = s.hostStreams.add(host.identity)
		defer remove()
		if host.removal == nil {
			st.wakes, unsubscribe = s.subscribe(host.host, st.next)
			defer unsubscribe()
			st.blocks = &blockFeed{digest: host.blocks}
		}
	}

	if err := st.control.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	admitted()
	if !isPerson {
		st.turns = s.streamTurns
		s.awaitCheckpoint(r.Context())
	}

	if err := st.start(opening); err != nil {
		return err
	}
	if err := st.follow(r.Context()); !errors.Is(err, errGone) && r.Context().Err() == nil {
		s.logFailure(r, err)
	}
	return nil
}

// stream is one open watch stream to a user or host.
type stream struct {
	server  *Server
	reader  streamReader
	out     http.ResponseWriter
	control *http.ResponseController
	next    uint64          // index of the first event that is not sent yet
	copyAt  chan netip.Addr // receives the address of another machine that uses this host's identity; nil for users
	blocks  *blockFeed      // tracks the key blocks sent to a host; nil for users and removed hosts
	// wakes notifies a host's stream of new events that may concern the host. It is nil for a user's stream, which is
	// woken by every event.
	wakes    *subscription
	turns    streamTurns // paces hosts' streams; nil for users
	lastView stateView
	// sentView is the latest read of the state that the client has caught up with. The client has been sent every event
	// that existed at that read.
	sentView stateView
}

// authorise checks that the client may read the stream, sets the index of the first event to send, and returns the
// initial frames. It sends nothing, so the caller can still respond with an HTTP error.
func (st *stream) authorise(ctx context.Context, after uint64, given bool) (opening []watch.Frame, err error) {
	// Events before this index were archived and cannot be replayed. A user's stream skips them. A host that missed any
	// of them is sent a listing of the current state instead.
	first := st.server.cluster.First()
	_, isPerson := st.reader.(*personReader)
	st.next = first
	err = st.server.readState(ctx, func(state *fsm.State) error {
		if err := st.reader.checkAccess(state); err != nil {
			return err
		}
		if have := state.Index(); given && after < have && st.reader.canResume(have-after-1) && (after+1 >= first || isPerson) {
			st.next = max(after+1, first)
			opening = st.reader.resumingFrames(state)
		} else if host, is := st.reader.(*hostReader); is { // a user's stream starts at the oldest event that is held
			st.next = have
			opening = host.openingFrames(state)
		}
		return nil
	})
	return opening, err
}

// start sends the HTTP status and headers, followed by the stream's initial frames.
func (st *stream) start(opening []watch.Frame) error {
	st.out.Header().Set("Content-Type", "application/x-ndjson")
	st.out.Header().Set("Cache-Control", "no-store")
	st.out.WriteHeader(http.StatusOK)
	// If there are no frames to send yet, flush the headers anyway, so that the client sees that the stream is open.
	if len(opening) == 0 && st.control.Flush() != nil {
		return errGone
	}
	return st.write(opening)
}

// follow sends events as they are committed, and heartbeats at regular intervals.
func (st *stream) follow(ctx context.Context) error {
	beats := time.NewTimer(untilNextHeartbeat(time.Now()))
	defer beats.Stop()
	// A heartbeat tells the client that it is up to date. So before each heartbeat, read the state again and send all
	// events up to that point. The variable due holds the sequence number of that read, or 0 if no heartbeat is
	// pending.
	due := st.lastView.number + 1
	for {
		grown, more, err := st.sendBatch(ctx)
		switch {
		case err != nil:
			return err
		case more || st.sentView.number < due:
			continue
		case due != 0:
			if err := st.sendHeartbeat(); err != nil {
				return err
			}
			due = 0
		}

		moreBlocks, err := st.sendBlocks()
		if err != nil {
			return err
		}
		if st.wakes != nil {
			st.next = st.wakes.skip(st.next)
			grown = st.wakes.woken
		}

		select {
		case <-grown:
		case <-moreBlocks:
		case address := <-st.copyAt:
			return st.write([]watch.Frame{{CopyAt: address}})
		case <-beats.C:
			due = st.lastView.number + 1
			beats.Reset(untilNextHeartbeat(time.Now()))
		case <-ctx.Done():
			return nil
		case <-st.server.stopping:
			return nil
		}
	}
}

// untilNextHeartbeat returns the time until a stream's next heartbeat. That is about watch.BeatEvery seconds, rounded so that
// the heartbeat falls on a multiple of heartbeatGrid. Many streams then send their heartbeats at the same moment, and can
// share one query to the leader.
func untilNextHeartbeat(now time.Time) time.Duration {
	return watch.BeatEvery*time.Second - now.Sub(now.Truncate(heartbeatGrid))
}

// stateView describes one read of the state: its sequence number in this stream, how many events the state had, and the
// time just before the read.
type stateView struct {
	number, events uint64
	at             statement.Time
}

// sendBatch sends one batch of events, and reports whether more may follow at once.
func (st *stream) sendBatch(ctx context.Context) (grown <-chan struct{}, more bool, err error) {
	st.turns.wait()
	now := stateView{number: st.lastView.number + 1, at: st.server.now()}
	if st.wakes != nil {
		st.next = st.wakes.skip(st.next)
	}

	events, grown, err := st.server.readEvents(st.next)
	if err != nil {
		return nil, false, err
	}
	frames, err := st.framesFor(ctx, events, &now)
	if errors.Is(err, errReadLog) {
		if err = st.reader.readLog(ctx); err == nil {
			frames, err = st.framesFor(ctx, events, &now)
		}
	}
	if err != nil {
		return nil, false, err
	}

	st.next += uint64(len(events))
	for _, l := range []stateView{st.lastView, now} {
		// The client has caught up with a read of the state only if it has all events that existed at that read. That
		// may not hold for the latest read, because more events can have been committed since this batch was fetched.
		if st.next >= l.events {
			st.sentView = l
		}
	}
	st.lastView = now

	// If the last frame tells the host that it was removed, report that more may follow. The caller then calls
	// sendBatch again at once, and the access check ends the stream before the host gets another heartbeat.
	removed := len(frames) > 0 && frames[len(frames)-1].Removal != nil
	return grown, removed || len(events) == batch, st.write(frames)
}

// framesFor checks that the client still has access, and converts events to the frames that the client may see.
func (st *stream) framesFor(ctx context.Context, events []event.Event, now *stateView) (frames []watch.Frame,
	err error) {
	read := st.server.cluster.ReadLinearizable
	if _, isHost := st.reader.(*hostReader); isHost {
		read = st.server.cluster.ReadLinearizableForHost
	}
	unavailable := read(ctx, func(state *fsm.State) {
		now.events = state.Index()
		if err = st.reader.checkAccess(state); err == nil {
			frames, err = st.reader.frames(state, events)
		}
	})
	return frames, cmp.Or(unavailable, err)
}

// sendHeartbeat sends a heartbeat, which tells the client how up to date it is: all events from before the heartbeat's timestamp
// have been sent. The heartbeat also carries the index of the last such event, if there is one.
func (st *stream) sendHeartbeat() error {
	frame := watch.Frame{Beat: st.sentView.at}
	if host, isHost := st.reader.(*hostReader); isHost {
		// A checkpoint may have 3.4 KB. Hosts that can read policy version 9 keep the stream's last one.
		if newest := st.server.newestCheckpoint(); newest != host.checkpoint || !host.keepsCheckpoint {
			frame.Checkpoint = newest
			host.checkpoint = newest
		}
		frame.Rules = host.rules
		frame.CeilingUntil = host.hardLimitUntil
	}
	if st.next > 0 {
		frame.Index = new(st.next - 1)
	}
	return st.write([]watch.Frame{frame})
}

// write sends frames, one per line. A reader that is too slow to accept them is disconnected.
func (st *stream) write(frames []watch.Frame) error {
	for _, frame := range frames {
		line, err := st.server.encoded.frame(frame)
		if err != nil {
			return err
		}
		if err := st.control.SetWriteDeadline(time.Now().Add(st.server.frameTimeout)); err != nil {
			return err
		}
		if _, err := st.out.Write(line); err != nil {
			return errGone
		}
	}

	if len(frames) > 0 && st.control.Flush() != nil {
		return errGone
	}
	return nil
}
