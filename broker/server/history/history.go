package history

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Log is this broker's committed events.
type Log interface {
	// Events returns at most limit events from index on, and a channel that is closed once there are more.
	Events(index uint64, limit int) ([][]byte, <-chan struct{}, error)
	// Sum returns a running hash that covers the given number of events, counted from the start of the log.
	Sum(events uint64) (statement.Hash, error)
	// First returns the index from which the log is complete. Earlier events are available only if the archive snapshot
	// keeps them.
	First() uint64
	// ArchiveSnapshot reads the archive snapshot, which replaces the events before First.
	ArchiveSnapshot() (*carryover.Snapshot, error)
}

// History holds the alerts and indexes derived from a broker's audit log. It is safe for concurrent use.
type History struct {
	// Blocks holds the events that block and unblock keys, so that they are saved in the history file. This package
	// does not collect them. Package server does, directly from the audit log, so that a block reaches hosts even if
	// the history is lagging behind.
	Blocks atomic.Pointer[Blocks]

	log   Log
	onRow func(summary.Event)

	saving  sync.Mutex   // held while the file is written, so that no older content replaces it
	mu      sync.RWMutex // guards the fields below; write-locked for one batch of events at a time
	derived derived

	searched uint64 // how many events addOldRestores has searched
}

// derived is all the state that is computed from the audit log.
type derived struct {
	Detector *alert.Detector
	ByPerson map[statement.Person]*indexes
	Index    *index
	First    uint64 `json:",omitzero"` // earlier events have been removed from the indexes
	// Retained holds copies of the archived events that API responses and notifications still need, by event index (see
	// neededBefore). To change the map, replace it with a new one; never modify it in place.
	Retained map[uint64][]byte `json:",omitempty"`

	// Subjects remembers the SSO identities that used each user name in events that have since been archived.
	Subjects map[statement.Person][]Subject `json:",omitempty"`
}

func newDerived() derived {
	return derived{Detector: alert.New(policyfile.DifferenceForAlert), ByPerson: map[statement.Person]*indexes{},
		Index: newIndex(), Retained: map[uint64][]byte{}}
}

// batchSize is how many events are read at once. It is small because they are all in memory while h.mu is held, and
// each may be a policy revision of up to a megabyte.
const batchSize = 32

// New returns a history that has not read any of the log yet. The callback receives each event and alert.
func New(log Log, tell func(summary.Event)) *History {
	return &History{log: log, onRow: tell, derived: newDerived()}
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
		if d.Events < first { // the next events to read were archived, so Runner.restart must rebuild the history
			err = errStillReading
			return nil
		}
		if h.derived.First < first {
			h.derived.forget(first)
		}
		if !h.derived.Index.ListsRestores {
			err = h.addOldRestores()
			n = batchSize // there is more to read
			return nil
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

// read decodes the next events of the audit log, runs the alert rules on them, and adds them to the indexes. It returns
// a summary of each event.
func (d *derived) read(leaves [][]byte) (rows []summary.Event, err error) {
	for _, leaf := range leaves {
		e, err := event.DecodeUnchecked(leaf)
		if err != nil {
			return rows, err
		}
		row := d.Detector.Observe(e)
		for _, person := range row.People() {
			lists.GetOrAdd(d.ByPerson, person).add(row.Index)
		}
		d.Index.add(e, row, d.Detector.Document())
		rows = append(rows, row)
	}
	return rows, nil
}

// change lets fn update the alert detector while h.mu is held. It then passes the event summaries that fn returns, and
// any new alerts, to the h.onRow callback.
func (h *History) change(fn func(*alert.Detector) []summary.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	before := h.derived.Detector.Position()
	for _, row := range fn(h.derived.Detector) {
		h.onRow(row)
	}
	for _, a := range h.derived.Detector.After(before) {
		h.onRow(a.Summary())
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

// CountsFor reports whether the request is known and its grant covers the host that sent the report.
func (h *History) CountsFor(report *event.HostReported, id broker.RequestID) (counts bool) {
	h.WithDetector(func(d *alert.Detector) { counts = d.CountsFor(report, id) })
	return counts
}

// EventsOf returns the indexes of the events by or about a user. It starts at the given index and stops at the limit.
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
