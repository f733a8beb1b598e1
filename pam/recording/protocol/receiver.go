package protocol

import (
	"bufio"
	"encoding/binary"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"

	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

// Receiver is the agent's end of one connection. The caller sets deadlines and closes the connection. One goroutine may
// call Next while another calls Ack or Stop.
type Receiver struct {
	Hello Hello
	in    *bufio.Reader
	out   io.Writer
}

// ErrUnrecorded is returned by Receive if the peer sends no Hello, but a notice that its login is continuing without
// being recorded.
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

// Accept accepts the recording, and tells the recorder where to resume. Pass the number of events that the agent has
// stored, or Hello.Acked for an unknown recording.
//
// The recorder has already discarded its first Hello.Acked events. If you pass a lower number, it still resumes after
// Hello.Acked, and the events in between are lost.
func (r *Receiver) Accept(have uint64) error { return r.Ack(have) }

// Next returns the next event. It never returns a Begin, and no event follows an End. It returns io.EOF if the
// connection closes between events; if there was no End, the recorder was killed or will reconnect.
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

// Ack tells the recorder how many of its events the agent has stored in total, over all its connections.
//
// If recording is required, the recorder fails when an event goes unacknowledged for 30 s, and it does not exit before
// its End event is acknowledged. If recording is optional, the recorder may have exited already and left events in the
// socket. So keep reading even if Ack fails.
func (r *Receiver) Ack(have uint64) error {
	return r.send(kindHave, binary.BigEndian.AppendUint64(nil, have))
}

// Stop tells the recorder why the agent refuses the recording or the rest of it. If recording is required, the recorder
// shows the reason and refuses or ends its command. Otherwise the command continues, and the recorder reconnects after
// a few seconds.
func (r *Receiver) Stop(why string) error { return r.send(kindStop, []byte(why)) }

func (r *Receiver) send(kind recording.Kind, data []byte) error {
	_, err := r.out.Write(recording.Event{Kind: kind, Data: data}.Append(nil))
	return err
}
