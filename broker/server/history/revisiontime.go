package history

import (
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

const (
	// longestWait is at least as long as a proposed revision can wait for signatures.
	longestWait = 8 * statement.Day
	// maxStewardEvents bounds the events of one steward that are searched for a proposal.
	maxStewardEvents = 1000
)

// NewestRevision returns the number of the newest policy revision, and when brokers first received it: when it was
// proposed, or else when it was adopted. It returns zeros if it cannot read that event, which may be archived.
func (h *History) NewestRevision() (revision uint64, received statement.Time) {
	var last uint64
	h.mu.RLock()
	for index := range h.derived.Index.Policies.all {
		last = index
	}
	h.mu.RUnlock()
	e, _ := h.Event(last)
	adopted, is := e.(*event.PolicyAdopted)
	if !is {
		return 0, 0
	}
	doc, err := policy.Parse(adopted.Proof.Payload)
	if err != nil {
		return 0, 0
	}
	received, from := adopted.At, h.FirstAt(adopted.At.Add(-longestWait))
	for _, steward := range doc.Stewards.People {
		for _, index := range h.EventsOf(steward, from, maxStewardEvents) {
			if index > last {
				break
			}
			e, _ := h.Event(index)
			if proposed, is := e.(*event.RevisionProposed); is && proposed.Proof.Hash() == adopted.Proof.Hash() {
				received = min(received, proposed.At)
			}
		}
	}
	return adopted.Revision, received
}
