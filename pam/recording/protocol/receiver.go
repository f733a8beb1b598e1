package protocol

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/recording"
	"pim-ssh/broker/statement"
)

// Receiver is the agent's end of one connection. The caller sets deadlines and closes the connection. One goroutine may
// call Next while another calls Ack or Stop.
type Receiver struct {
	Hello Hello
	in    *bufio.Reader
	out   io.Writer
}

// ErrUnrecorded is the error of Receive if a login says that it continues without a recorder.
var ErrUnrecorded = errors.New("pim-record could not start; the host may have been out of processes, memory or file descriptors")

// Receive reads a recorder's Hello. Answer at once, with Accept or Stop: the command starts only then.
func Receive(conn io.ReadWriter) (*Receiver, error) {
	r := &Receiver{in: bufio.NewReader(conn), out: conn}
	e, err := recording.ReadEvent(r.in)
	if err != nil {
		return nil, fmt.Errorf("the recorder sent no hello message: %w", err)
	}
	if e.Kind == kindUnrecorded {
		return nil, ErrUnrecorded
	}
	if e.Kind != kindHello {
		return nil, errors.New("the recorder's first message is not a hello message")
	}
	if err := json.Unmarshal(e.Data, &r.Hello); err != nil {
		return nil, fmt.Errorf("invalid hello message from a recorder: %w", err)
	}
	if r.Hello.V != version {
		return nil, fmt.Errorf("the recorder uses protocol version %d, but this pim-hostd supports version %d", r.Hello.V, version)
	}
	if _, err := statement.ParseRecordingID(string(r.Hello.ID)); err != nil {
		return nil, fmt.Errorf("invalid hello message from a recorder: %w", err)
	}
	if r.Hello.Age < 0 || r.Hello.Age >= 1<<32 {
		return nil, fmt.Errorf("invalid hello message from a recorder: its age is %d ms", r.Hello.Age)
	}
	return r, nil
}

// Accept takes the recording. have is how many of its events the agent has safely; an agent that does not know the
// recording passes Hello.Acked. Next then returns the event after those. If have is below Hello.Acked, the events between
// are lost, and Next returns the one after Hello.Acked.
func (r *Receiver) Accept(have uint64) error { return r.Ack(have) }

// Next returns the next event, which is no Begin. An End is the last. It returns io.EOF if the connection ends between
// events: without an End, the recorder was killed or will connect again.
func (r *Receiver) Next() (recording.Event, error) {
	e, err := recording.ReadEvent(r.in)
	if err != nil {
		return recording.Event{}, err
	}
	switch e.Kind {
	case recording.KindOutput, recording.KindError, recording.KindInput, recording.KindResize, recording.KindNote,
		recording.KindGap, recording.KindEnd:
		return e, nil
	}
	return recording.Event{}, fmt.Errorf("the recorder sent an event of unexpected kind %q", byte(e.Kind))
}

// Ack says that the agent has dealt with that many events, counted over all connections. A required recording ends if an
// event waits 30 s for this, and its recorder exits only when its End is acknowledged. Any other recorder may be gone
// already, so go on reading after an error.
func (r *Receiver) Ack(have uint64) error {
	return r.send(kindHave, binary.BigEndian.AppendUint64(nil, have))
}

// Stop says why the agent does not take the recording, or no more of it. The recorder of a required recording shows
// that, and does not start its command or ends it. Any other goes on, and connects again after some seconds.
func (r *Receiver) Stop(why string) error { return r.send(kindStop, []byte(why)) }

func (r *Receiver) send(kind recording.Kind, data []byte) error {
	_, err := r.out.Write(recording.Event{Kind: kind, Data: data}.Append(nil))
	return err
}
