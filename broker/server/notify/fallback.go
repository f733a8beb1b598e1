package notify

import (
	"cmp"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// kindFallback marks the notification that fallback approvers may now decide a pending request. The audit log has no
// such event, so the leader derives it from the pending requests. Each destination's cursor stores the time up to which
// these notifications were sent.
const kindFallback broker.EventKind = "FallbackDue"

type fallbacks struct {
	sentUntil statement.Time               // fallback notifications that were due before this time have been sent or queued
	checked   statement.Time               // when fillFallbacks last ran
	pending   map[broker.RequestID]message // the requests that were pending when fillFallbacks last ran
}

func isPending(r *alert.Request) bool { return r != nil && !r.Granted && r.Ended == 0 }

// fillFallbacks queues notifications for the fallback approvers whose delay has just passed.
func (q *queue) fillFallbacks() {
	f := &q.fallbacks
	now := q.Now()
	if q.isSIEMExport() || f.checked == now {
		return
	}
	f.checked = now
	f.sentUntil = min(f.sentUntil, now) // it can be in the future if a broker's clock was ahead

	doc := q.document()
	var due []message
	for _, filed := range q.pendingWithFallback(doc) {
		for _, fallback := range doc.Roles[filed.Role].Fallback {
			// The fallback approvers may decide from the time "at" on. Notify them if that time has passed, they have
			// not been notified yet, and the request has not expired. If that time had already passed when the request
			// was filed, skip them, because they got the original notification.
			if at := filed.created.Add(fallback.After); at > filed.At && at >= f.sentUntil && at < now && now < filed.expires {
				due = append(due, q.fallbackMessages(doc, filed, fallback)...)
			}
		}
	}
	if len(due) == 0 {
		return
	}

	slices.SortStableFunc(due, func(a, b message) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Index, b.Index)) })
	f.sentUntil = now
	q.waiting = append(q.waiting, due...)
	q.cursors.update(q.name, q.moveCursor)
}

func (q *queue) pendingWithFallback(doc *policy.Document) map[broker.RequestID]message {
	indexes := map[broker.RequestID]uint64{}
	q.History.WithDetector(func(d *alert.Detector) {
		for id, r := range d.Requests {
			if isPending(r) && len(doc.Roles[r.Role].Fallback) > 0 {
				indexes[id] = r.Index
			}
		}
	})

	pending := map[broker.RequestID]message{}
	for id, index := range indexes {
		if m, known := q.fallbacks.pending[id]; known {
			pending[id] = m
		} else if e, err := q.History.Event(index); err == nil {
			pending[id] = q.withCircumstances(message{Event: summary.Of(e)})
		}
	}
	q.fallbacks.pending = pending
	return pending
}

// fallbackMessages returns notifications that tell fallback approvers that a request has now waited long enough for
// them to decide it. It skips users who have already decided. It also skips users for whom nothing changes, because
// they could already approve for every part of the quorum.
func (q *queue) fallbackMessages(doc *policy.Document, filed message, fallback policy.Fallback) []message {
	decisions, _ := q.History.EventsIn[*event.DecisionFiled](filed.Request)
	var standIns []policy.Name
	for _, p := range doc.Members(fallback.From) {
		isNew := func(part policy.Part) bool { return !doc.Approves(p, filed.Role, part, fallback.After-1) }
		if p != filed.Person && slices.ContainsFunc(doc.Roles[filed.Role].ReviewQuorum(), isNew) &&
			!slices.ContainsFunc(decisions, func(d *event.DecisionFiled) bool { return d.Person == p }) {
			standIns = append(standIns, policy.Name(p))
		}
	}
	standIns = append(standIns, policy.DirectoryGroups(fallback.From)...)
	if len(standIns) == 0 {
		return nil
	}

	row := filed.Event
	row.Kind = kindFallback
	row.At = filed.created.Add(fallback.After)
	row.ID = fmt.Sprintf("%d-after-%d", row.Index, fallback.After)
	row.Happened = row.At
	row.What = fmt.Sprintf("has waited %s for %s; %s can now approve or deny it", fallback.After.Text(),
		row.Role, summary.Some(standIns, ", "))
	m := q.newMessage(row, q.read, q.deployment())
	m.circumstances = filed.circumstances
	m.standIns = standIns
	return q.forEachMailbox(q.messages(doc, m))
}

// dropDecided removes queued fallback notifications whose request is no longer pending.
func (q *queue) dropDecided() {
	before := len(q.waiting)
	for i := before - 1; i >= 0; i-- {
		m := &q.waiting[i]
		if m.Kind != kindFallback || slices.ContainsFunc(q.calls, func(c *call) bool { return c.batch[0].recipient() == m.recipient() }) {
			continue
		}
		if r, known := q.History.Request(m.Request); known && isPending(&r) {
			continue
		}
		delete(q.retries, m.recipient())
		q.waiting = slices.Delete(q.waiting, i, i+1)
		if i < q.released {
			q.released--
		}
	}

	if len(q.waiting) < before {
		q.finish(nil, nil)
	}
}

// reminded returns how far the notifications to fallback approvers have progressed: all that were due before the
// returned time have been sent.
func (q *queue) reminded() statement.Time {
	for i := range q.waiting {
		if q.waiting[i].Kind == kindFallback {
			return q.waiting[i].At
		}
	}
	return q.fallbacks.sentUntil
}
