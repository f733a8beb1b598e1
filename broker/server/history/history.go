package history

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"

	"pim-ssh/broker"
	"pim-ssh/broker/alert"
	"pim-ssh/broker/audit/archive/carryover"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// Log is this broker's committed events.
type Log interface {
	// Events returns at most limit events from index on, and a channel that is closed once there are more.
	Events(index uint64, limit int) ([][]byte, <-chan struct{}, error)
	// Sum returns the hash chain's value after the first so many events.
	Sum(events uint64) (statement.Hash, error)
	// First returns the index from which the log has all events. Before it, it has those that the carryover keeps.
	First() uint64
	// Carryover reads what stands for the events before First.
	Carryover() (*carryover.Carryover, error)
}

// History is safe for concurrent use.
type History struct {
	// Blocks is only saved and loaded here. The server finds them itself, because a block must not wait for the index.
	Blocks atomic.Pointer[Blocks]

	log  Log
	tell func(summary.Event)

	saving  sync.Mutex   // held while the file is written, so that no older content replaces it
	mu      sync.RWMutex // guards derived; held for writing while one batch is read
	derived derived
}

// derived is all that follows from the events.
type derived struct {
	Detector *alert.Detector
	ByPerson map[statement.Person]*indexes
	Index    *index
	First    uint64            `json:",omitzero"`  // the indexes have forgotten the events before it
	Retained map[uint64][]byte `json:",omitempty"` // see neededBefore; it is replaced, and never changed

	Subjects map[statement.Person][]Subject `json:",omitempty"` // of SSO users, from the events that were dropped
}

func newDerived() derived {
	return derived{Detector: alert.New(policyfile.DifferenceForAlert), ByPerson: map[statement.Person]*indexes{},
		Index: newIndex(), Retained: map[uint64][]byte{}}
}

const batchSize = 256

// New returns the history of a log, of which it has read nothing yet. It calls tell for each event and alert.
func New(log Log, tell func(summary.Event)) *History {
	return &History{log: log, tell: tell, derived: newDerived()}
}

// CatchUp reads the events that are new. If ctx ends first, it returns Unavailable.
func (h *History) CatchUp(ctx context.Context) error {
	for ctx.Err() == nil {
		if n, err := h.readBatch(); n < batchSize || err != nil {
			return err
		}
	}
	return errStillReading
}

func (h *History) readBatch() (n int, err error) {
	h.change(func(d *alert.Detector) (rows []summary.Event) {
		first := h.log.First()
		if d.Events < first { // see Runner.restart
			err = errStillReading
			return nil
		}
		if h.derived.First < first {
			h.derived.forget(first)
		}
		var leaves [][]byte
		if leaves, _, err = h.log.Events(d.Events, batchSize); err == nil {
			rows, err = h.derived.read(leaves)
		}
		n = len(rows)
		return rows
	})
	return n, err
}

// read takes the next events, and returns their rows.
func (d *derived) read(leaves [][]byte) (rows []summary.Event, err error) {
	for _, leaf := range leaves {
		e, err := event.DecodeUnchecked(leaf)
		if err != nil {
			return rows, err
		}
		row := d.Detector.Observe(e)
		for _, person := range row.People() {
			entryOf(d.ByPerson, person).add(row.Index)
		}
		d.Index.add(e, row, d.Detector.Document())
		rows = append(rows, row)
	}
	return rows, nil
}

// change calls fn under the lock, and then tells the rows that it returns and the alerts that it raised.
func (h *History) change(fn func(*alert.Detector) []summary.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	before := h.derived.Detector.Position()
	for _, row := range fn(h.derived.Detector) {
		h.tell(row)
	}
	for _, a := range h.derived.Detector.After(before) {
		h.tell(a.Summary())
	}
}

// WithDetector calls fn with the detector. fn must neither change nor keep it.
func (h *History) WithDetector(fn func(*alert.Detector)) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	fn(h.derived.Detector)
}

// Request returns what is known of a request, until a week after its end.
func (h *History) Request(id broker.RequestID) (r alert.Request, known bool) {
	h.WithDetector(func(d *alert.Detector) {
		known = d.Requests[id] != nil
		if known {
			r = *d.Requests[id]
		}
	})
	return r, known
}

// CountsFor reports whether a report comes from a host of a known request's grant.
func (h *History) CountsFor(report *event.HostReported, id broker.RequestID) (counts bool) {
	h.WithDetector(func(d *alert.Detector) { counts = d.CountsFor(report, id) })
	return counts
}

// EventsOf returns the indexes of at most limit events by or about a person, from an index on.
func (h *History) EventsOf(person statement.Person, from uint64, limit int) []uint64 {
	h.mu.RLock()
	defer h.mu.RUnlock()
	var found []uint64
	for index := range cmp.Or(h.derived.ByPerson[person], &indexes{}).all {
		if index >= from && len(found) < limit {
			found = append(found, index)
		}
	}
	return found
}
