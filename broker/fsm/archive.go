package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// MaxArchived is how many statements about the archive the state keeps. A broker may be some of them behind.
const MaxArchived = 16

// Archived is an operator's statement that brokers may drop the record's first events. The rules cannot tell whether
// it is true of this record: each broker compares it with its own events before it drops any.
type Archived struct {
	Index uint64          `json:"index"` // of its RecordArchived
	Proof statement.Proof `json:"proof"`
}

// Body returns what the operator signed.
func (a Archived) Body() statement.Archive { return bodyOf[statement.Archive](a.Proof) }

// Archived returns the newest statements about the archive, the newest last.
func (s *State) Archived() []Archived { return slices.Clone(s.cluster.Archived) }

// KnownHostNames returns the names of the enrolled hosts, and of those that can come back to their pool.
func (s *State) KnownHostNames() map[statement.HostName]bool {
	names := make(map[statement.HostName]bool, len(s.hosts))
	for name := range s.hosts {
		names[name] = true
	}
	for _, d := range s.droppedHosts {
		names[d.Host.Name] = true
	}
	return names
}

func (t *transition) archiveRecord(a statement.Archive, p statement.Proof) error {
	doc := t.chain.Current()
	switch {
	case !doc.Operator(a.Person):
		return broker.Refuse(broker.Denied, "not-operator", a.Person)
	case doc.Archive == nil:
		return broker.Refuse(broker.Denied, "archive-not-in-policy")
	case a.Size > t.state.index:
		return broker.Refuse(broker.Invalid, "archive-beyond-record", a.Size, t.state.index)
	case a.Until.Add(doc.Archive.Keep) > t.now:
		return broker.Refuse(broker.Denied, "archive-too-young", a.Until, a.Until.Add(doc.Archive.Keep))
	}
	t.addEvent(&event.RecordArchived{Person: a.Person, Proof: p})
	return nil
}

func (s *State) addArchived(e *event.RecordArchived) {
	all := append(slices.Clone(s.cluster.Archived), Archived{e.Index, e.Proof})
	s.cluster.Archived = all[max(0, len(all)-MaxArchived):]
}
