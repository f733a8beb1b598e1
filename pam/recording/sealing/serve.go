package sealing

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/recording/protocol"
	"pim-ssh/pam/system"
)

const (
	helloWait = 5 * time.Second // the timeout for a recorder's first message
	// pendingWait is how long a recorder's events wait for sudo to tell the agent its target account.
	pendingWait = 900 * time.Millisecond
)

var errTooMany = errors.New("the session has started too many recordings")

// stream is the connection of one recorder.
type stream struct {
	conn    *net.UnixConn
	in      *protocol.Receiver
	session system.Session
	tracked *session
	process system.Process
	news    clock.Event // there is something to tell the recorder

	// Sealer.mu guards the fields below.
	chain   *chain // nil while the policy has recording turned off
	skipped uint64 // the number of events acknowledged but not stored while recording is off
	stopped error  // why the agent accepts no more events
}

// serve accepts connections until ctx ends, and returns once their events are received.
//
// It identifies each peer before reading from it, and disconnects unknown peers at once. It does not slow down to
// throttle them, because any account could then fill the listen backlog and keep recorders from connecting.
func (s *Sealer) serve(ctx context.Context, socket *net.UnixListener) {
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	var streams sync.WaitGroup
	defer streams.Wait()
	for {
		conn, err := socket.AcceptUnix()
		if ctx.Err() != nil && err != nil {
			return
		}
		if err != nil {
			s.logRarely("cannot accept a recorder; trying again", err)
			s.c.Clock.Sleep(ctx, 100*time.Millisecond)
			continue
		}

		st := s.admit(conn)
		if st == nil {
			_ = conn.Close()
			continue
		}
		streams.Go(func() {
			defer s.release(ctx, st)
			s.receive(ctx, st)
		})
	}
}

func (s *Sealer) bootTime() time.Time { return time.Unix(0, 0).Add(s.c.Clock.Boot()) }

func (s *Sealer) delay(budget *rate.Limiter, n int) time.Duration {
	now := s.bootTime()
	return budget.ReserveN(now, n).DelayFrom(now)
}

// admit decides whether to accept a new connection, and returns its stream. It returns nil if the peer is not in a
// recorded session, or if the session or its grant has too many connections.
func (s *Sealer) admit(conn *net.UnixConn) *stream {
	st := &stream{conn: conn, news: clock.NewEvent()}
	if s.identify(st) != nil || st.session.Record == policy.RecordNone {
		return nil
	}

	s.withSession(st.session, func(e *session) {
		grant := st.session.AllowedBy().Grant()
		if e.streams >= sessionStreams || !s.streams.fits(grant, 1, s.limits.streams) || !e.starts.AllowN(s.bootTime(), 1) {
			e.missed = errTooMany.Error()
			return
		}
		e.streams++
		s.streams.add(grant, 1)
		st.tracked = e
	})
	if st.tracked == nil {
		s.wake.Set()
		return nil
	}
	return st
}

// identify asks the kernel who has connected.
func (s *Sealer) identify(st *stream) error {
	raw, err := st.conn.SyscallConn()
	if err != nil {
		return err
	}
	var peer *system.Peer
	if failed := raw.Control(func(fd uintptr) { peer, err = system.SocketPeer(int(fd)) }); failed != nil || err != nil {
		return errors.Join(failed, err)
	}
	defer peer.Close()
	if st.session, err = s.agent.SessionOf(peer); err == nil {
		st.process, err = peer.Process()
	}
	return err
}

func (s *Sealer) release(ctx context.Context, st *stream) {
	_ = st.conn.Close()
	s.streams.add(st.session.AllowedBy().Grant(), -1)
	s.withSession(st.session, func(e *session) { e.streams-- })

	s.mu.Lock()
	defer s.mu.Unlock()
	if c := st.chain; c != nil && c.stream == st {
		c.stream = nil
		if !c.Over && ctx.Err() == nil {
			s.recorderLeft(c, st.session.Grants)
		}
		s.wake.Set()
	}
}

// receive reads a recorder's events until it disconnects. When ctx ends, it still reads the events already sent,
// because the recorder may have exited and cannot resend them.
func (s *Sealer) receive(ctx context.Context, st *stream) {
	defer context.AfterFunc(ctx, func() { _ = st.conn.CloseRead() })()
	var err error
	_ = st.conn.SetReadDeadline(time.Now().Add(helloWait)) // This fails only on a closed socket, and then the read below fails too.
	if st.in, err = protocol.Receive(st.conn); err != nil {
		if errors.Is(err, protocol.ErrUnrecorded) {
			s.withSession(st.session, func(e *session) {
				e.missed = err.Error()
				// If recording is optional, act as if a recorder had connected. The missing recording was just noted
				// above, and checkLogins would otherwise report it a second time.
				e.hasConnected = e.hasConnected || st.session.Record != policy.RecordRequired
			})
			s.wake.Set()
		}
		return
	}
	_ = st.conn.SetReadDeadline(time.Time{})

	have, err := s.attach(st)
	if err != nil {
		s.withSession(st.session, func(e *session) { e.missed = err.Error() })
		s.wake.Set()
		_ = st.in.Stop(err.Error())
		return
	}

	_ = st.in.Accept(have) // Ignore the error: a recorder that has exited may have left events to read.
	done := make(chan struct{})
	var answers sync.WaitGroup
	answers.Go(func() { s.answer(st, have, done) })
	defer answers.Wait()
	defer close(done)

	s.awaitAccount(ctx, st)
	for {
		e, err := st.in.Next()
		if err != nil || !s.take(st, e) {
			return
		}
		if delay := s.delay(st.tracked.bytes, len(e.Data)+eventCost); delay > 0 {
			s.c.Clock.Sleep(ctx, delay)
		}
	}
}

// answer sends acknowledgements to the recorder, or the reason why it was stopped. It runs in its own goroutine, so
// that a recorder that does not read blocks nothing else.
func (s *Sealer) answer(st *stream, told uint64, done <-chan struct{}) {
	for isLast := false; !isLast; {
		select {
		case <-st.news:
		case <-done:
			isLast = true
		}

		s.mu.Lock()
		have := st.skipped
		stopped := st.stopped
		if st.chain != nil {
			have = st.chain.Have
		}
		s.mu.Unlock()

		_ = st.conn.SetWriteDeadline(time.Now().Add(time.Second))
		if stopped != nil {
			_ = st.in.Stop(stopped.Error())
			_ = st.conn.CloseRead()
			return
		}
		if have > told && st.in.Ack(have) != nil {
			return
		}
		told = have
	}
}

// attach links a recorder's connection to its recording, which is created unless the recorder is reconnecting. It
// returns the number of events that the recorder need not send again.
func (s *Sealer) attach(st *stream) (have uint64, err error) {
	var header recording.Header
	s.withSession(st.session, func(e *session) {
		header = e.header()
		e.hasConnected = true
	})

	s.mu.Lock()
	defer s.mu.Unlock()
	hello := st.in.Hello
	c := s.bySource[st.source()]
	switch {
	// The recording is complete. The recorder has reconnected only because it missed the last acknowledgement.
	case c != nil && c.Over && c.IsComplete:
		st.chain = c
		return c.Have, nil
	case c == nil || c.Over:
		if c != nil {
			hello.Acked = max(hello.Acked, c.Have)
		}
		return hello.Acked, s.begin(st, header, hello.Acked)
	case c.Recorder != st.process:
		return 0, errors.New("another process tried to use the id of a recording")
	}

	if c.stream != nil {
		c.stream.stop(errors.New("the recorder has reconnected"))
	}
	s.dropEvents(c, c.Have) // the recorder resends unacknowledged events
	c.connect(st)
	if hello.Acked > c.Have {
		s.dropEvents(c, hello.Acked)
		s.addGap(c, recording.Gap{Why: "pim-hostd could not save its position in the recording"})
	}
	s.wake.Set()
	return c.Have, nil
}

func (c *chain) connect(st *stream) {
	c.stream = st
	st.chain = c
	if c.Header.Number == 0 {
		c.begin = new(st.in.Hello.Begin) // copy, since a pointer into the stream would keep its buffers alive
	}
}

func (st *stream) source() string { return st.session.Name() + " " + string(st.in.Hello.ID) }

// begin starts a recording. If it starts in the middle of a session, skipped is the number of events that the recorder
// sent earlier, which this recording will lack. The caller holds mu.
func (s *Sealer) begin(st *stream, header recording.Header, skipped uint64) error {
	st.chain = nil
	st.skipped = skipped
	if s.recipients() == nil {
		return nil
	}
	if err := s.checkStart(header.Grant); err != nil && st.session.Record == policy.RecordRequired {
		return err
	}
	if !s.recordings.fits(header.Grant, 1, s.limits.recordings) {
		return errSpoolFull
	}

	header.Began = max(header.Began, statement.TimeOf(s.c.Clock.Wall().Add(-time.Duration(st.in.Hello.Age)*time.Millisecond)))
	c := s.newChain(state{Header: header, Source: st.source(), Have: skipped, Session: st.session.N, Recorder: st.process})
	c.connect(st)
	if skipped > 0 {
		s.addGap(c, recording.Gap{Why: "earlier output is in another recording, or was not recorded"})
	}
	return nil
}

// awaitAccount waits until sudo's target account is known. The recorder may connect before sudo has told the agent.
func (s *Sealer) awaitAccount(ctx context.Context, st *stream) {
	if !st.session.IsPending() {
		return
	}
	select {
	case <-st.tracked.opened:
	case <-ctx.Done():
	case <-s.c.Clock.After(pendingWait):
	}

	var header recording.Header
	s.withSession(st.session, func(e *session) { header = e.header() })
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := st.chain; c != nil && c.Header.Number == 0 {
		c.Header.Account = header.Account
	}
}

// take handles a recorder's next event, and reports whether more may follow.
func (s *Sealer) take(st *stream, e recording.Event) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st.stopped != nil || (st.chain != nil && st.chain.Over) {
		return false
	}
	if c := st.chain; c != nil && !s.endIfUnwanted(c) && e.Kind != recording.KindEnd && s.isFull(c, e) {
		s.flushStream(c)
	}

	if st.chain == nil && s.recipients() != nil { // the policy has turned recording back on
		var header recording.Header
		s.withSession(st.session, func(e *session) { header = e.header() })
		if err := s.begin(st, header, st.skipped); err != nil {
			st.stop(err)
		}
	}

	c := st.chain
	switch {
	case st.stopped != nil:
		return false
	case c == nil:
		st.skipped++
		st.news.Set()
	case e.Kind == recording.KindEnd:
		c.taken++
		c.At = e.At.Milliseconds()
		c.IsComplete = true
		c.endedAt = s.c.Clock.Boot()
		if err := s.finish(c, e); err != nil {
			s.endIfRequired(c, err)
		}
	default:
		s.add(c, e)
	}
	return e.Kind != recording.KindEnd
}

func (st *stream) stop(why error) {
	st.stopped = why
	st.news.Set()
}

// flushStream seals a recorder's events and acknowledges them. If they cannot be stored, they become a gap, and a
// session that requires recording is ended. The caller holds mu.
func (s *Sealer) flushStream(c *chain) {
	if err := s.flush(c); err != nil && s.endIfRequired(c, err) {
		s.abort(c, "it cannot be recorded: "+err.Error(), false)
	}
	if c.stream != nil {
		c.stream.news.Set()
	}
}
