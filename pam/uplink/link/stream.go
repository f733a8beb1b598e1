package link

import (
	"context"
	"io"
	"time"

	"pim-ssh/broker/protocol/watch"
)

// frameTimeout is how long the agent waits for the next message of a stream. It is a little longer than the uplink's
// own timeout, so that if the broker goes silent, the uplink reports that first.
const frameTimeout = watch.DeadAfter + 2*time.Second

// States supplies the state updates that a host sends to its broker while a stream is open.
type States interface {
	// WriteLines writes a line for each state, until ctx ends or a write fails.
	WriteLines(ctx context.Context, out io.Writer) error
}

// Stream reads one watch stream. It is not safe for concurrent use, except Close. Only the agent tracks the position,
// so frames that were in transit when the uplink died are sent again in the next stream.
type Stream struct {
	conn   *conn
	cancel context.CancelFunc
	sent   chan struct{} // closed when WriteLines has returned
	after  *uint64
}

// Watch opens a stream of updates (frames) from a broker. The stream resumes after the audit log index *after, or
// starts from scratch if after is nil.
func (c *Client) Watch(ctx context.Context, after *uint64, states States) (*Stream, error) {
	ctx, cancel := context.WithCancel(ctx)
	conn, err := c.dial(ctx, Call{Op: OpWatch, After: after})
	if err != nil {
		cancel()
		return nil, err
	}

	s := &Stream{conn: conn, cancel: cancel, sent: make(chan struct{}), after: after}
	// Writes need no deadline from here on. Only the goroutine below writes, so a stalled uplink blocks nothing else.
	_ = conn.socket.SetWriteDeadline(time.Time{})
	go func() {
		defer close(s.sent)
		_ = states.WriteLines(ctx, conn.socket) // Next reports a broken connection
	}()

	if _, err := conn.expect(KindDone, maxShort, c.eachBrokerTimeout()); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Next waits for the next frame. The stream remains usable after an error that wraps a *watch.BadFrame.
func (s *Stream) Next() (watch.Frame, error) {
	line, err := s.conn.expect(KindItem, watch.MaxFrame, frameTimeout)
	if err != nil {
		return watch.Frame{}, err
	}
	frame, err := watch.Parse(line)
	if frame.Index != nil {
		s.after = frame.Index
	}
	return frame, err
}

// Position returns the audit log index to pass to the next Watch, or nil to start from the beginning.
func (s *Stream) Position() *uint64 { return s.after }

// Close ends the stream; a Next that waits returns an error.
func (s *Stream) Close() {
	s.cancel()
	s.conn.close()
	<-s.sent
}
