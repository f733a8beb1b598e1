package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/server/history"
)

const (
	readEvery     = 200 * time.Millisecond
	maxRetryAfter = time.Hour // upper limit on a receiver's Retry-After
	firstPause    = time.Second
	longestPause  = 5 * time.Minute
	sendTimeout   = 30 * time.Second
	maxWaiting    = 10_000 // messages in memory per destination; the rest stay in the audit log
	maxError      = 400    // bytes
	maxGivenUp    = 200    // how many dropped messages the delivery status lists; the system journal has all
)

// queue delivers messages to one destination while this broker remains the leader. Only the goroutine that calls run()
// uses it.
type queue struct {
	*Notifier
	route
	name     string
	epoch    fsm.Epoch
	patience time.Duration // how long to wait for a call before starting another in parallel; 0 means no limit

	read     history.Position
	waiting  []message
	released int                 // the messages in waiting[:released] are no longer held for a digest or quiet hours
	narrowed int                 // smaller batch size while searching for a row that a SIEM rejects; else 0
	retries  map[recipient]retry // by recipient: one full mailbox must not hold up the others

	criticalRead history.Position
	critical     []*critical
	calls        []*call   // calls whose results have not been processed yet
	inherited    api.Ahead // messages that the previous leader sent out of order, which we must not send again
	fallbacks    fallbacks
}

type retry struct {
	failures  int // consecutive failures
	at        time.Time
	notBefore time.Time // when the receiver's Retry-After period ends; even critical alerts wait until then
}

// isSIEMExport reports whether the destination is a SIEM export. Only those never give up on a message. They get every event
// and alert in order, and no other notifications.
func (r route) isSIEMExport() bool { return r.giveUp == 0 }

func (q *queue) run(ctx context.Context) {
	q.resume()
	for ctx.Err() == nil {
		q.fill()
		if !q.sendIfDue(ctx) {
			backoff.Sleep(ctx, readEvery)
		}
	}
	for _, c := range q.calls {
		<-c.done
	}
	q.settleCalls(ctx)
}

// sendIfDue makes one attempt, if a message is due.
func (q *queue) sendIfDue(ctx context.Context) bool {
	q.settleCalls(ctx)
	if q.releases(q.waiting[q.released:], q.Now()) {
		q.released = len(q.waiting)
	}
	next := q.nextCritical()
	if next == nil {
		next = q.nextOrdinary()
	}
	if next != nil {
		q.call(ctx, next)
	}
	return next != nil
}

// nextOrdinary returns the next batch of non-critical messages to send, or nil. It skips recipients that have a call in
// progress or are backing off.
func (q *queue) nextOrdinary() *call {
	var busy []recipient
	for _, c := range q.calls {
		if c.critical == nil {
			busy = append(busy, c.batch[0].recipient())
		}
	}
	if len(busy) >= maxOrdinaryCalls {
		return nil
	}

	var batch []message
	now := time.Now()
	for i := 0; i < q.released && len(batch) < cmp.Or(q.narrowed, q.batch) && (batch == nil || !batch[0].alone); i++ {
		to := q.waiting[i].recipient()
		if (batch == nil && !now.Before(q.retries[to].at) && !slices.Contains(busy, to)) || (batch != nil && to == batch[0].recipient()) {
			batch = append(batch, q.waiting[i])
		}
	}
	if batch == nil {
		return nil
	}
	return &call{batch: batch}
}

// resume sets the queue's read positions from the saved cursor.
func (q *queue) resume() {
	d := q.cursors.copy()[q.name]
	switch {
	case d.Events == 0 && d.Since == beginningOfLog:
		q.read = history.Position{} // start at event 0; skipArchived later skips and reports any archived events
	case d.Events == 0:
		q.read = history.Position{Events: q.History.FirstAt(d.Since)}
	// A restore from backup has cut the audit log to before the saved cursor. Continue with the first event after the
	// restore.
	case d.Epoch != q.epoch.Number && d.Events > q.epoch.Index:
		q.read = history.Position{Events: q.epoch.Index}
	default:
		q.read = positionOf(d)
	}

	if d.Ahead != nil && d.Epoch == q.epoch.Number && d.Ahead.Recipients == q.recipients() && !q.isSIEMExport() {
		q.inherited = *d.Ahead
	}
	q.criticalRead = later(q.read, history.Position(q.inherited.Critical))
	q.fallbacks.sentUntil = max(d.Reminded, d.Since)
}

// wasSent reports whether an earlier leader has already sent m. Do not call it for critical alerts, whose progress is
// tracked separately.
func (q *queue) wasSent(m message) bool {
	held, isHeld := q.inherited.Held[string(m.recipient())]
	return m.before.Compare(history.Position(q.inherited.Read)) < 0 && (!isHeld || m.before.Compare(history.Position(held)) < 0)
}

// fill queues messages for new events and alerts. It also queues a message to the fallback approvers of each request
// that has now waited long enough for them to decide.
func (q *queue) fill() {
	q.skipArchived()
	since := q.cursors.copy()[q.name].Since
	if !q.isSIEMExport() {
		q.fillCritical(since)
		q.dropDecided()
	}

	rowsAfter := q.History.WholeRows
	if slices.Contains(q.topics, everything) { // only destinations with "events: all" receive host reports
		rowsAfter = q.History.Rows
	}
	for len(q.waiting) < maxWaiting {
		rows, _ := rowsAfter(q.read) // ignore errors: the broker shuts down anyway if it cannot read its audit log
		if len(rows) == 0 {
			q.fillFallbacks()
			return
		}

		counts := q.countWaiting()
		doc := q.document()
		deployment := q.deployment()
		for _, row := range rows {
			if row.Kind == kindTest {
				q.retryNow()
			}
			switch m := q.newMessage(row.Event, q.read, deployment); {
			case row.Kind == summary.KindAlert && row.At < since:
			case q.isSIEMExport():
				q.add(row.Event, q.messages(doc, m), counts)
			case !isCritical(row.Event):
				all := q.forEachMailbox(q.messages(doc, q.withCircumstances(m)))
				q.add(row.Event, slices.DeleteFunc(all, q.wasSent), counts)
			case q.wants(m, false):
				// This is a critical alert. Also send the messages that are being held for a digest or for quiet hours,
				// because they help the reader to understand the alert.
				q.released = len(q.waiting)
			}
			q.read = row.End
		}
		q.cursors.update(q.name, q.moveCursor)
	}
}

func (q *queue) newMessage(row summary.Event, before history.Position, deployment string) message {
	// A restore from backup can cause event indexes to be reused, so add the restore's number to keep the ID unique.
	if q.epoch.Number > 0 && row.Index >= q.epoch.Index {
		row.ID += fmt.Sprintf("@%d", q.epoch.Number)
	}
	return message{Event: row, before: before, deployment: deployment}
}

func (q *queue) document() (doc *policy.Document) {
	q.History.WithDetector(func(d *alert.Detector) { doc = d.Document() })
	return doc
}

// deployment returns the start of the deployment's id, which is the hash of its first policy.
func (q *queue) deployment() string {
	first, _ := q.History.Event(0) // ignore errors: the broker shuts down anyway if it cannot read its audit log
	proof, _ := event.ProofOf(first)
	return proof.Hash().String()[:12]
}

// moveCursor moves the cursor to just before the oldest unsent message.
func (q *queue) moveCursor(d *api.Delivery) {
	at := q.read
	d.Waiting = 0
	if len(q.waiting) > 0 {
		at = q.waiting[0].before
		d.Waiting = q.waiting[0].At
	}

	if !q.isSIEMExport() {
		d.Ahead = q.ahead()
		d.Reminded = q.reminded()
		at = earlier(at, history.Position(d.Ahead.Critical))
	}
	if len(q.critical) > 0 && (d.Waiting == 0 || q.critical[0].At < d.Waiting) {
		d.Waiting = q.critical[0].At
	}

	d.Epoch = q.epoch.Number
	d.Events = at.Events
	d.Alerts = at.Alerts
	d.Reports = at.Reports
}

// ahead describes the messages that were sent out of order, so that the next leader does not send them again.
//
// The saved position in the audit log cannot move past the oldest unsent message, so one failing recipient holds it
// back. A new leader that knew only that position would send duplicates to all the other recipients.
func (q *queue) ahead() *api.Ahead {
	read := later(q.read, history.Position(q.inherited.Read))
	a := &api.Ahead{Critical: api.Position(q.criticalRead), Read: api.Position(read), Held: map[string]api.Position{},
		Recipients: q.recipients()}
	if len(q.critical) > 0 {
		a.Critical = api.Position(q.critical[0].before)
	}
	// If we have not yet read as far as the previous leader did, some of its unsent messages may not be in our queue.
	// Keep its record of them.
	if q.read != read {
		maps.Copy(a.Held, q.inherited.Held)
	}
	for i := len(q.waiting) - 1; i >= 0; i-- {
		if m := &q.waiting[i]; i == 0 || q.waiting[i-1].recipient() != m.recipient() {
			a.Held[string(m.recipient())] = api.Position(m.before)
		}
	}
	return a
}

// settle processes the result of an ordinary call: it removes delivered messages, and retries or drops the rest.
func (q *queue) settle(ctx context.Context, c *call) {
	if c.taken > 0 {
		q.remove(c.batch[:c.taken], nil)
	}
	rest := c.batch[c.taken:]
	switch rejected := errors.Is(c.err, errRejected); {
	case c.err == nil:
		q.widen()
	case ctx.Err() != nil || len(rest) == 0:
	case rejected && q.isSIEMExport():
		q.passRejected(ctx, rest)
	case rejected && len(rest) > 1:
		q.takeApart(rest)
	case rejected:
		q.remove(rest[:1], c.err)
	case !q.isSIEMExport() && q.isTooOld(rest[len(rest)-1]):
		q.remove(rest, c.err)
	default:
		q.retryLater(rest[0].recipient(), c.err)
	}
}

// takeApart marks each message of a rejected digest to be sent separately, because the receiver does not say which one
// it rejected.
func (q *queue) takeApart(digest []message) {
	for i, left := 0, len(digest); left > 0; i++ {
		if m := &q.waiting[i]; m.recipient() == digest[0].recipient() {
			m.alone = true
			left--
		}
	}
}

func (q *queue) isTooOld(m message) bool { return q.Now().Sub(m.At).Std() >= q.giveUp }

func (q *queue) sendInTime(ctx context.Context, batch []message) (taken int, err error) {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return q.sender.send(ctx, batch)
}

// remove takes a batch, which must be one recipient's oldest messages, out of the queue. They count as sent if err is
// nil, and otherwise as dropped.
func (q *queue) remove(batch []message, err error) {
	to := batch[0].recipient()
	var others []message
	for i := 0; i < len(batch)+len(others); i++ {
		if q.waiting[i].recipient() != to {
			others = append(others, q.waiting[i])
		}
	}
	q.waiting = q.waiting[len(batch):]
	q.released -= len(batch)
	delete(q.retries, to)
	copy(q.waiting, others)
	q.finish(batch, err)
}

func errorText(err error) string {
	return cmp.Or(certificateAdvice(err), text.Shorten(text.Printable(err.Error()), maxError))
}

func (q *queue) retryLater(to recipient, err error) {
	q.retries[to] = q.failed(q.retries[to], longestPause, err)
}

// failed reports a failure, and returns when to try again.
func (q *queue) failed(last retry, longest time.Duration, err error) retry {
	now := time.Now()
	next := retry{failures: last.failures + 1}
	wait := backoff.Pauses{First: firstPause, Max: longest}.After(last.failures)
	if refused, is := errors.AsType[*refusal](err); is && refused.retryAfter > 0 {
		asked := min(refused.retryAfter, maxRetryAfter)
		wait = max(wait, asked)
		next.notBefore = now.Add(asked)
	}
	next.at = now.Add(wait)

	q.Log.Warn("NOTIFY: delivery failed; retrying", "address", q.name, "error", errorText(err), "again_in", wait)
	q.cursors.update(q.name, func(d *api.Delivery) {
		d.Error = errorText(err)
		d.Failures++
	})
	return next
}

// retryNow cancels all backoff delays.
func (q *queue) retryNow() {
	clear(q.retries)
	for _, c := range q.critical {
		c.retry.at = time.Time{}
	}
}

// finish updates the cursor and the delivery status. The messages count as sent if err is nil, and otherwise as
// dropped.
func (q *queue) finish(batch []message, err error) {
	var lost []api.GivenUp
	tested := uint64(0)
	for _, m := range batch {
		if m.Kind == kindTest && !slices.ContainsFunc(q.waiting, func(other message) bool { return other.ID == m.ID }) {
			tested = m.Index
		}
		if err != nil {
			q.Log.Error("NOTIFY: delivery failed; giving up on this message", "address", q.name, "id", m.ID, "to", m.to, "error", errorText(err))
			lost = append(lost, api.GivenUp{ID: m.ID, Index: m.Index, At: m.At, To: m.to, Error: errorText(err)})
		}
	}

	q.cursors.update(q.name, func(d *api.Delivery) {
		q.moveCursor(d)
		d.Tested = max(d.Tested, tested)
		if len(q.retries) == 0 && !slices.ContainsFunc(q.critical, (*critical).hasFailed) {
			d.Error = ""
		}
		d.Sent += uint64(len(batch) - len(lost))
		d.Lost += uint64(len(lost))
		listGivenUp(d, lost...)
	})
}

func listGivenUp(d *api.Delivery, lost ...api.GivenUp) {
	d.GivenUp = append(slices.Clip(d.GivenUp), lost...)
	d.GivenUp = d.GivenUp[max(0, len(d.GivenUp)-maxGivenUp):]
}
