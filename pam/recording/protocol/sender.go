package protocol

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

const (
	maxChunk   = 16 << 10 // the most data bytes in one event, so that many events fit into budget.held
	maxCommand = 8 << 10  // the longest command in a Hello message, before JSON escaping grows it up to sixfold
	queueExtra = 64       // memory overhead of a queued event, in bytes

	briefWait = time.Second // how long an optional recording waits for the agent at its start and end
)

// Options describe a recording and the socket to send it to.
type Options struct {
	Socket string
	Sudo   bool
	Begin  recording.Begin

	// Required says that the session must be recorded. The recording then fails if the agent stops it, or if no
	// acknowledgement arrives within the Patience timeout. For the agent's first answer, the timeout is Patience/6.
	Required bool
	Patience time.Duration
}

// Sender is the recorder's end of the protocol. Its methods may be called from several goroutines.
type Sender struct {
	options Options
	id      statement.RecordingID
	began   time.Time
	failed  chan struct{}

	// mu guards the rest. Nobody holds it during I/O, so a stalled agent delays no event.
	mu        sync.Mutex
	changed   *sync.Cond
	queue     [][]byte // the encoded events that are not acknowledged
	queueSize int
	acked     uint64 // the number of events acknowledged and removed from the queue
	sent      uint64 // the number of events that are already acknowledged, or were written to the current connection
	newest    time.Duration
	input     budget
	output    budget
	link      linkState
	conn      net.Conn   // the connection that events are being written to, or nil
	watchdog  *countdown // runs while a required recording waits for the agent
	ended     bool       // the End event has been queued
	closed    bool
	err       error
}

// Start begins a recording, and waits a moment for the agent to accept it. Only a required recording returns an error.
func Start(o Options) (*Sender, error) {
	s := &Sender{options: o, id: statement.RecordingID(strings.ToLower(rand.Text())), began: time.Now(),
		failed: make(chan struct{})}
	s.changed = sync.NewCond(&s.mu)
	if command := o.Begin.Command; len(command) > maxCommand {
		s.options.Begin.Command = command[:maxCommand]
		s.Add(recording.KindNote, []byte("the rest of the command: "+command[maxCommand:]))
	}
	s.options.Begin.Terminal = o.Begin.Terminal[:min(len(o.Begin.Terminal), 64)]
	go s.keepConnected()

	s.mu.Lock()
	defer s.mu.Unlock()
	if !o.Required {
		s.await(briefWait, func() bool { return s.link != linkNew })
		return s, nil
	}
	if !s.await(o.Patience/6, func() bool { return s.link == linkAccepted || s.err != nil }) {
		s.fail(fmt.Errorf("pim-hostd did not answer at %s; ask an operator to run `pim-hostd doctor` on this host", o.Socket))
	}
	if s.err != nil {
		return nil, s.err
	}
	return s, nil
}

// Add records data without blocking. Data that exceeds the rate limit, or that the agent does not accept in time,
// becomes a gap.
func (s *Sender) Add(kind recording.Kind, data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for chunk := range slices.Chunk(data, maxChunk) {
		s.add(recording.Event{Kind: kind, At: time.Since(s.began), Data: chunk})
	}
}

// AddAll is like Add, except that a required recording blocks on the rate limit and the agent instead of dropping data.
func (s *Sender) AddAll(kind recording.Kind, data []byte) {
	if !s.options.Required {
		s.Add(kind, data)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for chunk := range slices.Chunk(data, maxChunk) {
		for s.err == nil && !s.ended && !s.admit(s.budgetOf(kind), eventHead+len(chunk)) {
			s.mu.Unlock()
			time.Sleep(20 * time.Millisecond)
			s.mu.Lock()
		}
		if e := (recording.Event{Kind: kind, At: time.Since(s.began), Data: chunk}); s.err == nil {
			s.enqueue(e)
		} else { // The recording has failed, but the command may keep printing for a few seconds. Add that output without blocking.
			s.add(e)
		}
	}
}

// Gap marks the recording as missing an unknown amount of data at this point, for the given reason.
func (s *Sender) Gap(why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.enqueue(recording.NewEvent(time.Since(s.began), recording.Gap{Why: why}))
}

// Failed is closed when a required recording cannot go on. Err then says why.
func (s *Sender) Failed() <-chan struct{} { return s.failed }

// Err returns why a required recording failed, or nil.
func (s *Sender) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Close ends the recording and waits for the agent to receive all events. A required recording waits until it succeeds
// or fails. An optional recording waits only briefly.
func (s *Sender) Close(end recording.End) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.enqueue(s.input.release()...)
	s.enqueue(s.output.release()...)
	s.enqueue(recording.NewEvent(time.Since(s.began), end))
	s.ended = true

	if s.options.Required {
		for len(s.queue) > 0 && s.err == nil {
			s.changed.Wait()
		}
	} else {
		s.await(briefWait, func() bool { return len(s.queue) == 0 || s.link == linkStopped })
	}

	s.closed = true
	if s.conn != nil {
		s.conn.Close()
	}
	s.changed.Broadcast()
	return s.err
}

// The caller of each method below must hold mu.

func (s *Sender) total() uint64 { return s.acked + uint64(len(s.queue)) }

func (s *Sender) budgetOf(kind recording.Kind) *budget {
	if kind == recording.KindInput {
		return &s.input
	}
	return &s.output
}

func (s *Sender) fitsInQueue(bytes int) bool { return s.queueSize+bytes <= Burst }

func (s *Sender) admit(b *budget, bytes int) bool {
	return s.fitsInQueue(bytes) && b.take(time.Since(s.began), bytes)
}

func (s *Sender) add(e recording.Event) {
	b := s.budgetOf(e.Kind)
	if len(b.held) == 0 {
		if s.admit(b, cost(e)) {
			s.enqueue(e)
			return
		}
		s.releaseLater(b)
	}

	why := "the output exceeded the recorder's rate limit"
	if !s.fitsInQueue(budgetRate) {
		why = "pim-hostd did not accept the recording in time"
	}
	e.Data = bytes.Clone(e.Data)
	b.hold(e, why)
}

// releaseLater schedules the events that the rate limiter has buffered (b.held) to be moved to the send queue. It
// retries every 250 ms, until the rate limit allows them and the queue has space.
func (s *Sender) releaseLater(b *budget) {
	time.AfterFunc(time.Second/4, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.admit(b, b.heldCost) {
			s.enqueue(b.release()...)
		} else if !s.ended {
			s.releaseLater(b)
		}
	})
}

func (s *Sender) enqueue(events ...recording.Event) {
	if s.ended {
		return
	}
	for _, e := range events {
		s.newest = max(s.newest, e.At)
		e.At = s.newest
		s.queue = append(s.queue, e.Append(make([]byte, 0, cost(e))))
		s.queueSize += cost(e) + queueExtra
	}
	s.watch(false)
	s.changed.Broadcast()
}

// watch starts or stops the timer that fails a required recording. The timer runs while the agent has not accepted the
// connection, or has not acknowledged all events. If progress is true, it starts again from zero.
func (s *Sender) watch(progress bool) {
	waiting := s.options.Required && (s.link != linkAccepted || len(s.queue) > 0)
	if s.watchdog != nil && (progress || !waiting) {
		s.watchdog.stop()
		s.watchdog = nil
	}
	if s.watchdog == nil && waiting {
		s.watchdog = startCountdown(s.options.Patience, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.fail(fmt.Errorf("pim-hostd has not accepted any of the recording for %v; ask an operator to run "+
				"`pim-hostd doctor` on this host", s.options.Patience))
		})
	}
}

func (s *Sender) fail(err error) {
	if s.err == nil && !s.closed {
		s.err = err
		close(s.failed)
		s.changed.Broadcast()
	}
}

// await reports whether done became true in time.
func (s *Sender) await(limit time.Duration, done func() bool) bool {
	late := false
	timer := startCountdown(limit, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		late = true
		s.changed.Broadcast()
	})
	defer timer.stop()
	for !done() && !late {
		s.changed.Wait()
	}
	return done()
}
