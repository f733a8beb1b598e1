package api

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// streamTimeout is how long a stream may send nothing before it counts as dead.
const streamTimeout = 3 * BeatEvery * time.Second

// Stream reads one watch stream. It is not safe for concurrent use, except Close. The caller reconnects: after an error
// from Next, call Watch again with Position, after a pause with jitter.
type Stream struct {
	body   io.ReadCloser
	lines  *bufio.Reader
	cancel context.CancelFunc
	dead   *time.Timer // cancels the stream after silence; it runs only while Next waits
	after  *uint64
}

// Watch opens the stream of frames after the log index *after, or from the beginning when after is nil.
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

// openStream makes a stream of the answer to a request that lasts as long as the context given to send.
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
	dead := time.AfterFunc(streamTimeout, cancel)
	dead.Stop()
	return &Stream{body: response.Body, lines: bufio.NewReaderSize(response.Body, 64<<10), cancel: cancel, dead: dead,
		after: after}, nil
}

// BadFrame is a line of a stream that is no frame which this build can read. The stream goes on behind it.
type BadFrame struct {
	InList bool // it has no index, like the frames that a stream begins with
	Err    error
}

// Error says what is wrong with the line.
func (b *BadFrame) Error() string { return b.Err.Error() }

// Next waits for the next frame. It fails when the stream ends or sends nothing for three beats, and with a *BadFrame
// when it sends something malformed.
func (s *Stream) Next() (Frame, error) {
	s.dead.Reset(streamTimeout)
	line, err := s.line()
	s.dead.Stop()
	if err != nil {
		return Frame{}, &broker.Error{Kind: broker.Unavailable, Msg: "the watch stream ended", Err: err}
	}
	frame, err := parseFrame(line)
	if err != nil {
		return Frame{}, &broker.Error{Kind: broker.Invalid, Msg: "the watch stream is not understood",
			Err: &BadFrame{InList: !bytes.HasPrefix(line, []byte(`{"index":`)), Err: err}}
	}
	if frame.Index != nil {
		s.after = frame.Index
	}
	return frame, nil
}

func parseFrame(line []byte) (Frame, error) {
	if len(line) >= MaxFrame {
		return Frame{}, errors.New("it is too large")
	}
	var frame Frame
	if err := statement.DecodeStrict(line, &frame); err != nil {
		return Frame{}, err
	}
	if !frame.valid() {
		return Frame{}, errors.New("it has no content, or too much")
	}
	return frame, nil
}

// line reads one line. Of one that is longer than MaxFrame it keeps only enough to show that.
func (s *Stream) line() ([]byte, error) {
	var line []byte
	for {
		part, err := s.lines.ReadSlice('\n')
		if len(line) <= MaxFrame {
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

// Position is the index for the next Watch, so that no frame is missed or sent twice; nil is the beginning.
func (s *Stream) Position() *uint64 { return s.after }

// Close ends the stream; a Next that waits returns an error.
func (s *Stream) Close() {
	s.dead.Stop()
	s.cancel()
	s.body.Close()
}
