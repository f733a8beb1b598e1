package recording

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// Kind says what an event is. Readers pass over kinds that they do not know.
type Kind byte

// The kinds, each with what its Data is.
const (
	KindBegin  Kind = 'b' // a Begin; the first event
	KindOutput Kind = 'o' // bytes to the terminal, or to standard output
	KindError  Kind = 'e' // bytes to standard error, where that is no terminal
	KindInput  Kind = 'i' // bytes from standard input, where that is no terminal: keystrokes are never kept
	KindResize Kind = 'r' // the terminal's size, such as 80x24
	KindNote   Kind = 'n' // a line about a transfer, such as the name of a file
	KindGap    Kind = 'g' // a Gap
	KindEnd    Kind = 'x' // an End; the last event
)

// Event is one thing that happened in a recording. All of it may be hostile.
type Event struct {
	Kind Kind
	At   time.Duration // since the recording began, in whole milliseconds
	Data []byte        // at most MaxData bytes
}

// MaxData is the most bytes that an event holds.
const MaxData = 64 << 10

// Begin says what is recorded.
type Begin struct {
	Command  string `json:"command,omitzero"` // "": a login shell
	Columns  int    `json:"columns,omitzero"` // 0: no terminal
	Rows     int    `json:"rows,omitzero"`
	Terminal string `json:"terminal,omitzero"` // TERM
	Transfer string `json:"transfer,omitzero"` // scp, sftp, rsync or git: its bytes are not recorded
}

// Gap says that something was left out here.
type Gap struct {
	Bytes uint64 `json:"bytes,omitzero"` // 0: unknown
	Why   string `json:"why"`
}

// End says how the command ended.
type End struct {
	Status *int   `json:"status,omitzero"`
	Signal string `json:"signal,omitzero"`
	Why    string `json:"why,omitzero"` // if it did not end by itself, or nobody saw how
}

// Detail is what the Data of some kinds holds, as JSON.
type Detail interface{ Begin | Gap | End }

// NewEvent returns the event for a detail. Bytes in its texts that are no UTF-8 are replaced.
func NewEvent[D Detail](at time.Duration, detail D) Event {
	kind := KindEnd
	switch any(detail).(type) {
	case Begin:
		kind = KindBegin
	case Gap:
		kind = KindGap
	}
	data, _ := json.Marshal(detail, jsontext.AllowInvalidUTF8(true)) // texts and numbers cannot fail then
	return Event{kind, at, data}
}

// DetailOf reads the detail of an event.
func DetailOf[D Detail](e Event) (detail D, err error) {
	err = json.Unmarshal(e.Data, &detail)
	return detail, err
}

// eventHead is the bytes before an event's data: kind, milliseconds and length, the numbers as four bytes, big-endian.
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
