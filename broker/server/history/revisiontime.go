package history

import (
	"cmp"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

const (
	// longestWait is how far back to search for the event that proposed a policy revision. No proposal can wait longer
	// than this for the stewards' signatures.
	longestWait = 8 * statement.Day
	// maxStewardEvents limits how many of a steward's events are searched for a policy proposal.
	maxStewardEvents = 1000
)

// NewestRevision returns the number of the newest policy revision, and when the brokers first received that revision
// (see firstReceived). It returns zeros if the revision's event cannot be read, for example because it has been
// archived.
//
// If the newest revision only cancels a delayed change, NewestRevision returns the time of the revision before. The
// policy's expiry date still comes from that earlier revision, because a cancellation does not renew it.
func (h *History) NewestRevision() (revision uint64, received statement.Time) {
	h.mu.RLock()
	revisions := slices.Collect(h.derived.Index.Policies.all) // indexes of the PolicyAdopted events
	h.mu.RUnlock()

	for _, index := range slices.Backward(revisions) {
		e, _ := h.Event(index)
		adopted, is := e.(*event.PolicyAdopted)
		if !is {
			break
		}
		revision = max(revision, adopted.Revision)
		if adopted.StoppedBy == "" {
			return revision, h.firstReceived(adopted)
		}
	}
	return 0, 0
}

// firstReceived returns when the brokers first saw a policy revision. That is when a steward proposed it for signing.
// If there was no proposal, it is when the revision's waiting period began. If there was no waiting period either, it
// is when the revision took effect.
func (h *History) firstReceived(adopted *event.PolicyAdopted) statement.Time {
	received := cmp.Or(adopted.Announced, adopted.At)
	doc, err := policy.Parse(adopted.Proof.Payload)
	if err != nil {
		return received
	}

	from := h.FirstAt(received.Add(-longestWait))
	for _, steward := range doc.Stewards.People {
		for _, index := range h.EventsOf(steward, from, maxStewardEvents) {
			if index > adopted.Index {
				break
			}
			e, _ := h.Event(index)
			if proposed, is := e.(*event.RevisionProposed); is && proposed.Proof.Hash() == adopted.Proof.Hash() {
				received = min(received, proposed.At)
			}
		}
	}
	return received
}
