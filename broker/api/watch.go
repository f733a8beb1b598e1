package api

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/watch"
)

// HeaderPolicy, in a host's watch request, is the hash of the host's newest policy revision. If the broker knows
// that revision, it sends only the newer ones.
const HeaderPolicy = "PIM-Policy"

// HeaderPacked, in GET /v1/policy, asks for packed revisions, which are deltas instead of full documents.
const HeaderPacked = "PIM-Packed"

// HeaderBlocks, in a host's watch request, holds the digest of the keys that are blocked on the host (see
// broker.BlocksDigest). If it differs from the broker's, the broker sends all key blocks.
const HeaderBlocks = "PIM-Blocks"

// Stream reads one watch stream. It is not safe for concurrent use, except Close. The caller reconnects: after an error
// from Next, call Watch again with Position, after a pause with jitter.
type Stream struct {
	body   io.ReadCloser
	lines  *bufio.Reader
	cancel context.CancelFunc
	dead   *time.Timer // cancels the stream after silence; it runs only while Next waits
	after  *uint64
}

// Watch opens a user's stream of the events that follow the given audit log index. If the index is nil, the stream
// starts at the beginning.
//
// Do not use it to copy the audit log. It silently skips the events that the user may not read at that moment, and
// those whose indexes a restore has reused. Use the SIEM export or pim-ssh audit export instead.
func (c *Client) Watch(ctx context.Context, after *uint64) (*Stream, error) {
	var stream *Stream
	err := c.eachBroker(func(address string) (err error) {
		stream, err = c.openStream(ctx, after, func(ctx context.Context) (*http.Response, error) {
			return c.send(ctx, address, http.MethodGet, "/v1/watch"+afterQuery(after), nil)
		})
		return err
	})
	return stream, err
}

func afterQuery(after *uint64) string {
	if after == nil {
		return ""
	}
	return "?after=" + strconv.FormatUint(*after, 10)
}

// openStream calls send and wraps the response in a Stream. Closing the stream cancels the context that send was given.
func (c *Client) openStream(ctx context.Context, after *uint64,
	send func(context.Context) (*http.Response, error)) (*Stream, error) {
	ctx, cancel := context.WithCancel(ctx)
	response, err := send(ctx)
	if err != nil {
		cancel()
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		defer cancel()
		return nil, readAnswer(response, nil)
	}

	dead := time.AfterFunc(watch.DeadAfter, cancel)
	dead.Stop()
	var body io.Reader = response.Body
	if c.isHost {
		body = silenceLimit{body, cancel}
	}
	return &Stream{body: response.Body, lines: bufio.NewReader(body), cancel: cancel, dead: dead, after: after}, nil
}

// frozenAfter is how long a host's stream may be silent before the host gives up on the broker. It is the heartbeat
// interval plus three seconds, which gives the broker time to reach a leader even during an election.
const frozenAfter = (watch.BeatEvery + 3) * time.Second

// silenceLimit cancels a stream whose broker is frozen. It limits each read and not each frame, so that a large frame
// can still arrive over a slow link.
type silenceLimit struct {
	body   io.Reader
	cancel context.CancelFunc
}

// Read waits for at most frozenAfter.
func (s silenceLimit) Read(b []byte) (int, error) {
	defer time.AfterFunc(frozenAfter, s.cancel).Stop()
	return s.body.Read(b)
}

// Next waits for the next frame. It fails when the stream ends or stays silent for too long, and with a
// *watch.BadFrame when it sends something malformed.
func (s *Stream) Next() (watch.Frame, error) {
	line, err := s.NextLine()
	if err != nil {
		return watch.Frame{}, err
	}
	frame, err := watch.Parse(line)
	if frame.Index != nil {
		s.after = frame.Index
	}
	return frame, err
}

// NextLine is Next for a caller that passes frames on without decoding them. It does not advance Position.
func (s *Stream) NextLine() ([]byte, error) {
	s.dead.Reset(watch.DeadAfter)
	defer s.dead.Stop()
	line, err := s.line()
	if err != nil {
		return nil, &broker.Error{Kind: broker.Unavailable, Msg: "the watch stream ended", Err: err}
	}
	return line, nil
}

// line reads one line. A line longer than watch.MaxFrame is truncated, but still exceeds watch.MaxFrame so that the caller can
// tell.
func (s *Stream) line() ([]byte, error) {
	var line []byte
	for {
		part, err := s.lines.ReadSlice('\n')
		if len(line) <= watch.MaxFrame {
			line = append(line, part...)
		}
		switch {
		case err == nil:
			return line[:len(line)-1], nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, err
		}
	}
}

// Position returns the index to pass to Watch when reconnecting, so that no frame is missed or sent twice. A nil index
// means the beginning of the stream.
func (s *Stream) Position() *uint64 { return s.after }

// Close ends the stream; a Next that waits returns an error.
func (s *Stream) Close() {
	s.dead.Stop()
	s.cancel()
	s.body.Close()
}
