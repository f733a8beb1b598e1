package carryover

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// tidyEvery is how often, in events, a Builder frees data that no snapshot can need. It does not affect the result.
const tidyEvery = 1 << 16

// Builder builds the next archive snapshot from the previous one and the events after it. It verifies no signatures.
// Its memory use does not grow with the number of events.
type Builder struct {
	state *fsm.State
	tree  *tiles.Tree
	sum   statement.Hash
	kept  map[slot]Kept
}

// NewBuilder returns a Builder that continues from a snapshot. With a nil snapshot, it starts at the first event.
func NewBuilder(from *Snapshot) (*Builder, error) {
	state, err := from.State()
	if err != nil {
		return nil, err
	}
	b := &Builder{state, tiles.TreeAfter(from.Edge(), nil), from.Sum(), map[slot]Kept{}}
	for _, kept := range from.Kept() {
		e, err := event.DecodeUnchecked(kept.Leaf)
		if err != nil {
			return nil, fmt.Errorf("event %d: %w", kept.Index, err)
		}
		b.keep(e, kept.Leaf)
	}
	return b, nil
}

// Size returns the index of the next event.
func (b *Builder) Size() uint64 { return b.state.Index() }

// Add applies the next event, which must come from a verified audit log.
func (b *Builder) Add(leaf []byte) error {
	e, err := event.DecodeUnchecked(leaf)
	if err != nil {
		return fmt.Errorf("event %d: %w", b.Size(), err)
	}
	if e.Head().Index != b.Size() {
		return fmt.Errorf("event %d claims to be event %d", b.Size(), e.Head().Index)
	}

	fsm.Evolve(b.state, e)
	b.tree.Add(leaf)
	b.sum = event.NextSum(b.sum, leaf)
	b.keep(e, leaf)
	if b.Size()%tidyEvery == 0 {
		_, err = b.tidy()
	}
	return err
}

func (b *Builder) keep(e event.Event, leaf []byte) {
	// When a host enrols, drop the events of any previous machine with that name. Leaving this to b.tidy would make the
	// snapshot depend on when tidy last ran.
	if enrolled, is := e.(*event.HostEnrolled); is {
		for _, kind := range ofEarlierMachine {
			delete(b.kept, slot{aboutHost, string(enrolled.Host), kind})
		}
	}
	for _, s := range slotsOf(e) {
		b.kept[s] = Kept{e.Head().Index, bytes.Clone(leaf)}
	}
}

func (b *Builder) tidy() (tiles.Edge, error) {
	isNeeded := neededBy(b.state)
	maps.DeleteFunc(b.kept, func(s slot, _ Kept) bool { return !isNeeded(s) })
	edge, err := b.tree.Edge()
	if err == nil {
		b.tree = tiles.TreeAfter(edge, nil)
	}
	return edge, err
}

// Snapshot returns the archive snapshot of the events added so far. Their number must be a multiple of logtree.Width.
// They must also not stop midway through the events that one state machine command produced. The Builder can still be
// used afterwards.
func (b *Builder) Snapshot() (*Snapshot, error) {
	edge, err := b.tidy()
	if err != nil {
		return nil, err
	}
	state, err := fsm.EncodeState(b.state)
	if err != nil {
		return nil, err
	}

	h := head{Edge: edge, Sum: b.sum, Until: b.state.Now()}
	kept := slices.SortedFunc(maps.Values(b.kept), func(x, y Kept) int { return cmp.Compare(x.Index, y.Index) })
	var leaves [][]byte
	for _, k := range slices.CompactFunc(kept, func(x, y Kept) bool { return x.Index == y.Index }) {
		h.Kept = append(h.Kept, k.Index)
		leaves = append(leaves, k.Leaf)
	}

	data, err := encode(h, state, leaves)
	if err != nil {
		return nil, err
	}
	return Parse(data)
}
