package verify

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Adoptions says when the brokers adopted each policy revision, because revisions carry no timestamp. A shortened
// retention period takes effect only policy.ShorterKeepDelay after adoption.
//
// Nil means that the times are unknown, as in evidence written by 0.3.0. The delay is then assumed to have passed.
type Adoptions map[uint64]statement.Time

// NeedsAdoptions reports whether any revision shortened the retention of recordings, so that Adoptions matter.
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

// expiredBy returns the retention period that allowed brokers to delete a chunk sealed at the given time, or 0 if they
// must still have it.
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
