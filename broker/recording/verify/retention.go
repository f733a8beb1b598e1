package verify

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Adoptions maps each policy revision's number to the time at which the brokers adopted it, which the revision itself
// does not say. The times are needed to tell when recordings could be deleted, because a shortened retention period
// takes effect only policy.ShorterKeepDelay after adoption.
//
// Nil means that the times are unknown, as in evidence written by 0.3.0. The delay is then assumed to have passed.
type Adoptions map[uint64]statement.Time

// NeedsAdoptions reports whether the caller must supply the revisions' adoption times in Input.Adopted. They are needed
// only if some revision shortened the retention period of recordings.
func NeedsAdoptions(chain policy.Chain) bool {
	var before statement.Seconds
	for _, span := range chain.Spans(1, policy.TopicRecordings) {
		if doc, _ := chain.At(span.Last); doc.Recordings != nil {
			if doc.Recordings.Keep < before {
				return true
			}
			before = doc.Recordings.Keep
		}
	}
	return false
}

// inForce returns the period during which a range of policy revisions was in force on the brokers.
func (times Adoptions) inForce(span policy.RevisionSpan, now statement.Time) (from, until statement.Time) {
	if times == nil {
		return 0, now
	}
	at := func(revision uint64) statement.Time {
		if adopted, is := times[revision]; is {
			return min(adopted, now)
		}
		return now
	}
	return at(span.First), at(span.Last + 1)
}

// expiredBy checks whether brokers were allowed to delete a chunk that was written at the given time. If so, it returns
// the retention period that had run out. It returns 0 if they must still have the chunk.
func (a *Access) expiredBy(rec *Recording, sealed statement.Time) statement.Seconds {
	var retention policy.Retention
	for _, span := range a.chain.Spans(1, policy.TopicRecordings) {
		from, until := a.adopted.inForce(span, a.now)
		if doc, _ := a.chain.At(span.Last); doc.Recordings != nil {
			retention = retention.Follow(doc.Recordings.Keep, from)
		}
		if keep := retention.At(until); keep != 0 && span.Last >= rec.revision && sealed.Add(keep) <= until {
			return keep
		}
	}
	return 0
}
