package fsm

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// MaxArchived is how many archive confirmations the state keeps. It keeps several because a broker may lag behind.
const MaxArchived = 16

// Archived is an operator's signed confirmation that brokers may delete the oldest events. The state machine cannot
// tell whether it matches this audit log, so each broker compares it with its own events before deleting any.
type Archived struct {
	Index uint64          `json:"index"` // index of the RecordArchived event
	Proof statement.Proof `json:"proof"`
}

// Body returns what the operator signed.
func (a Archived) Body() statement.Archive { return bodyOf[statement.Archive](a.Proof) }

// Archived returns the most recent archive confirmations, oldest first.
func (s *State) Archived() []Archived { return slices.Clone(s.cluster.Archived) }

// KnownHostNames returns the names of enrolled hosts, and of dropped hosts that may still rejoin their pool.
func (s *State) KnownHostNames() map[statement.HostName]bool {
	names := make(map[statement.HostName]bool, s.hosts.len())
	for h := range s.hosts.values() {
		names[h.Name] = true
	}
	for _, d := range s.droppedHosts {
		names[d.Host.Name] = true
	}
	return names
}

func (t *transition) archiveAuditLog(a statement.Archive, p statement.Proof) error {
	if err := t.requireAdmin(broker.Refuse(broker.Denied, "not-operator", a.Person), statement.Operator); err != nil {
		return err
	}
	if t.chain.Current().Archive != nil && a.Size > t.state.index {
		return broker.Refuse(broker.Invalid, "archive-beyond-record", a.Size, t.state.index)
	}
	if err := t.state.CheckRetention(a, t.now); err != nil {
		return err
	}
	t.addEvent(&event.RecordArchived{Person: a.Person, Proof: p})
	return nil
}

// CheckRetention checks an operator's message that lets brokers delete archived events. It refuses the message if some
// of those events are still within the policy's retention period.
func (s *State) CheckRetention(a statement.Archive, now statement.Time) error {
	doc := s.chain.Current()
	switch retention := s.retentionUnder(doc); {
	case doc.Archive == nil:
		return broker.Refuse(broker.Denied, "archive-not-in-policy")
	case a.Until.Add(doc.Archive.Keep) > now:
		return broker.Refuse(broker.Denied, "archive-too-young", a.Until, a.Until.Add(doc.Archive.Keep))
	case a.Until.Add(retention.At(now)) > now:
		return broker.Refuse(broker.Denied, "archive-keep-waits", retention.From)
	}
	return nil
}

func (s *State) addArchived(e *event.RecordArchived) {
	all := append(slices.Clone(s.cluster.Archived), Archived{e.Index, e.Proof})
	s.cluster.Archived = all[max(0, len(all)-MaxArchived):]
}

// retentionUnder returns how long brokers must keep audit log events. Normally that is the period in the policy doc.
// But a shorter period takes effect only after a delay, and if the state is tracking such a change, that record is
// returned.
//
// The caller must pass the last revision that followRetention has processed.
func (s *State) retentionUnder(doc *policy.Document) policy.Retention {
	return cmp.Or(s.cluster.Retention, policy.Retention{Keep: doc.KeepEvents()})
}

// followRetention applies a newly adopted revision's setting for how long brokers keep audit log events. From rules
// version 7 on, a shorter period takes effect only after a delay.
func (s *State) followRetention(before *policy.Document) {
	if s.Rules() < feature.RetentionDelay || s.chain.Ref().Revision == 1 {
		return
	}
	next := s.retentionUnder(before).Follow(s.chain.Current().KeepEvents(), s.now)
	if next.Shorter == 0 {
		next = policy.Retention{}
	}
	s.cluster.Retention = next
}

// limitRetentionDelay runs after a restore from a backup. A shorter retention period may be waiting to take effect, at
// a time that was computed with a clock that was far ahead. This limits the remaining wait to the normal delay.
func (s *State) limitRetentionDelay() {
	s.cluster.Retention.From = min(s.cluster.Retention.From, s.now.Add(policy.ShorterKeepDelay))
}
