package recording

import (
	"encoding/binary"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"time"
)

// Kind is the type of an event. Readers skip kinds that they do not know.
type Kind byte

// The kinds of event. Each comment describes the event's Data.
const (
	KindBegin  Kind = 'b' // a Begin; the first event
	KindOutput Kind = 'o' // bytes to the terminal, or to standard output
	KindError  Kind = 'e' // bytes to standard error, unless it is a terminal
	KindInput  Kind = 'i' // standard input that is not from a terminal; keystrokes are never recorded
	KindResize Kind = 'r' // the terminal's size, such as 80x24
	KindNote   Kind = 'n' // a line about a transfer, such as the name of a file
	KindGap    Kind = 'g' // a Gap
	KindEnd    Kind = 'x' // an End; the last event
)

// Event is one thing that happened in a recorded session. Treat all of its content as untrusted.
type Event struct {
	Kind Kind
	At   time.Duration // since the recording began, in whole milliseconds
	Data []byte        // at most MaxData bytes
}

// MaxData is the maximum size of Event.Data.
const MaxData = 64 << 10

// Begin describes the command and terminal at the start of a recording.
type Begin struct {
	Command  string `json:"command,omitzero"` // empty for a login shell
	Columns  int    `json:"columns,omitzero"` // zero if there is no terminal
	Rows     int    `json:"rows,omitzero"`
	Terminal string `json:"terminal,omitzero"` // the value of $TERM
	Transfer string `json:"transfer,omitzero"` // scp, sftp, rsync or git; the transferred data is not recorded
}

// Gap marks a place where part of the session was not recorded.
type Gap struct {
	Bytes uint64 `json:"bytes,omitzero"` // how much is missing; zero if unknown
	Why   string `json:"why"`
}

// End says how the command ended.
type End struct {
	Status *int   `json:"status,omitzero"`
	Signal string `json:"signal,omitzero"`
	Why    string `json:"why,omitzero"` // set if the command was stopped, or its exit was not observed
}

// Detail is the set of types that are stored as JSON in Event.Data.
type Detail interface{ Begin | Gap | End }

// NewEvent returns an event whose data is the given Begin, Gap or End, encoded as JSON. Invalid UTF-8 in strings is
// replaced.
func NewEvent[D Detail](at time.Duration, detail D) Event {
	kind := KindEnd
	switch any(detail).(type) {
	case Begin:
		kind = KindBegin
	case Gap:
		kind = KindGap
	}
	data, _ := json.Marshal(detail, jsontext.AllowInvalidUTF8(true)) // cannot fail for strings and numbers
	return Event{kind, at, data}
}

// DetailOf decodes an event's JSON data as a Begin, Gap or End.
func DetailOf[D Detail](e Event) (detail D, err error) {
	err = json.Unmarshal(e.Data, &detail)
	return detail, err
}

// eventHead is the size of an event's header: one byte for the kind, then the time in milliseconds and the data length
// as big-endian uint32s.
const eventHead = 9

// Append adds the event's bytes to b.
func (e Event) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(append(b, byte(e.Kind)), uint32(e.At.Milliseconds()))
	return append(binary.BigEndian.AppendUint32(b, uint32(len(e.Data))), e.Data...)
}

// ReadEvent reads one event. It returns io.EOF only between events.
func ReadEvent(r io.Reader) (Event, error) {
	var head [eventHead]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return Event{}, err
	}
	length := binary.BigEndian.Uint32(head[5:])
	if length > MaxData {
		return Event{}, fmt.Errorf("an event is too large: %d bytes, and the limit is %d", length, MaxData)
	}

	e := Event{Kind(head[0]), time.Duration(binary.BigEndian.Uint32(head[1:])) * time.Millisecond, make([]byte, length)}
	_, err := io.ReadFull(r, e.Data)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return e, err
}
