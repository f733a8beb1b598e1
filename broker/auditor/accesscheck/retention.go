package accesscheck

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Adoptions says when each policy revision took effect on the brokers, by revision number. The revisions themselves do
// not contain that time. It is needed to tell when brokers were allowed to delete recordings, because they must wait
// for policy.ShorterKeepDelay before they apply a shorter retention period.
//
// A nil map means that the times are unknown, as in evidence that release 0.3.0 exported. The wait is then assumed to
// be over.
type Adoptions map[uint64]statement.Time

// NeedsAdoptions reports whether the caller must fill in Input.Adopted, which says when each policy revision took
// effect. Those times matter only if some revision shortened the retention period of recordings.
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

// expiredBy returns the retention period under which brokers were allowed to delete a chunk, or 0 if they must still
// have the chunk. The "sealed" argument is when the host wrote the chunk.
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
