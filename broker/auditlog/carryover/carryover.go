package carryover

import (
	"bytes"
	"encoding/binary"
	"encoding/json/v2"
	"errors"
	"fmt"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// An encoded snapshot starts with firstLine. The head, the state and the kept events follow, each prefixed by its
// length as four big-endian bytes.
const firstLine = "pim-ssh carryover 1\n"

// MaxBytes is the size limit to apply when reading an encoded snapshot from an untrusted source.
const MaxBytes = 2 << 30

// Snapshot is an archive snapshot, which replaces the first events of an audit log. It is immutable. A nil Snapshot
// replaces no events.
type Snapshot struct {
	head    head
	state   []byte
	kept    []Kept
	encoded []byte
}

type head struct {
	Edge  tiles.Edge     `json:"edge"`
	Sum   statement.Hash `json:"sum"`
	Until statement.Time `json:"until"`
	Kept  []uint64       `json:"kept"` // indexes of the kept events, ascending
}

// Kept is an archived event that a snapshot contains unchanged.
type Kept struct {
	Index uint64
	Leaf  []byte
}

// Edge returns the head and the right edge of the events' Merkle tree, which is enough to append to it.
func (b *Snapshot) Edge() tiles.Edge { return b.orEmpty().head.Edge }

// Size returns the number of events that the snapshot replaces.
func (b *Snapshot) Size() uint64 { return b.Edge().Size }

// Sum returns the value of the hash chain after the last event; see event.NextSum.
func (b *Snapshot) Sum() statement.Hash { return b.orEmpty().head.Sum }

// Until returns the time of the last event.
func (b *Snapshot) Until() statement.Time { return b.orEmpty().head.Until }

// Kept returns the archived events of which the snapshot has copies, such as policies and host enrolments, in log
// order. The caller must not change them.
func (b *Snapshot) Kept() []Kept { return b.orEmpty().kept }

// Bytes returns the encoding. The caller must not change it.
func (b *Snapshot) Bytes() []byte { return b.orEmpty().encoded }

func (b *Snapshot) orEmpty() *Snapshot {
	if b == nil {
		return &Snapshot{}
	}
	return b
}

// State returns a new copy of the state after the last event.
func (b *Snapshot) State() (*fsm.State, error) {
	if b == nil {
		return fsm.NewState(), nil
	}
	state, err := fsm.DecodeState(b.state)
	if err == nil && state.Index() != b.Size() {
		err = fmt.Errorf("the archive snapshot of %d events contains the state after %d events", b.Size(), state.Index())
	}
	return state, err
}

// Statement returns the message that an operator signs to let brokers drop the events that this snapshot replaces.
func (b *Snapshot) Statement(head statement.Head) statement.Archive {
	return statement.Archive{Head: head, Size: b.Size(), Root: b.Edge().Root, Until: b.Until(),
		Carryover: statement.HashOf(b.Bytes())}
}

// IsNamedBy reports whether an operator's signed message is about exactly this snapshot.
func (b *Snapshot) IsNamedBy(a statement.Archive) bool { return b.Statement(a.Head) == a }

func encode(h head, state []byte, leaves [][]byte) ([]byte, error) {
	first, err := json.Marshal(h, json.Deterministic(true))
	if err != nil {
		return nil, err
	}
	data := []byte(firstLine)
	for _, part := range append([][]byte{first, state}, leaves...) {
		data = append(binary.BigEndian.AppendUint32(data, uint32(len(part))), part...)
	}
	return data, nil
}

// Parse decodes a snapshot. The result keeps a reference to the data slice. It is unverified until its hash has been
// compared with the hash that an operator signed.
func Parse(data []byte) (*Snapshot, error) {
	parts, err := split(data)
	if err != nil {
		return nil, fmt.Errorf("archive snapshot: %w", err)
	}

	b := &Snapshot{state: parts[1], encoded: data}
	if err = statement.DecodeStrict(parts[0], &b.head); err == nil {
		err = b.head.Edge.Check()
	}
	if err != nil {
		return nil, fmt.Errorf("archive snapshot: %w", err)
	}

	if len(parts)-2 != len(b.head.Kept) {
		return nil, fmt.Errorf("archive snapshot: it lists %d events but contains %d", len(b.head.Kept), len(parts)-2)
	}
	for i, index := range b.head.Kept {
		if index >= b.Size() || (i > 0 && index <= b.head.Kept[i-1]) {
			return nil, fmt.Errorf("archive snapshot: event %d is out of order", index)
		}
		b.kept = append(b.kept, Kept{index, parts[2+i]})
	}
	return b, nil
}

var errCut = errors.New("it is truncated")

// split splits an encoded snapshot into its length-prefixed parts. On success there are at least two.
func split(data []byte) (parts [][]byte, err error) {
	data, found := bytes.CutPrefix(data, []byte(firstLine))
	if !found {
		return nil, errors.New("it is not a snapshot, or a newer version of pim-ssh wrote it")
	}

	for len(data) > 0 || len(parts) < 2 {
		if len(data) < 4 {
			return nil, errCut
		}
		end := 4 + uint64(binary.BigEndian.Uint32(data))
		if end == 4 || end > uint64(len(data)) {
			return nil, errCut
		}
		parts = append(parts, data[4:end:end])
		data = data[end:]
	}
	return parts, nil
}
