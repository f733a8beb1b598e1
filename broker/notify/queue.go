package notify

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"pim-ssh/broker/alert"
	"pim-ssh/broker/api"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/history"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/broker/text"
)

const (
	readEvery    = 200 * time.Millisecond
	longestAsked = time.Hour // of a pause that a receiver asks for
	firstPause   = time.Second
	longestPause = 5 * time.Minute
	sendTimeout  = 30 * time.Second
	maxWaiting   = 10_000 // messages of one address in memory; the rest waits in the log
	maxError     = 400    // bytes
	maxGivenUp   = 200    // that are listed; the journal has all
)

// queue serves one address for one term as leader.
type queue struct {
	*Notifier
	route
	name  string
	epoch fsm.Epoch

	read     history.Position
	waiting  []message
	released int                        // so many of the first waiting messages are past digest and quiet hours
	narrowed int                        // if not 0, the size of a batch while the queue seeks a rejected row
	retries  map[statement.Person]retry // by recipient: one full mailbox must not hold up the others
}

type retry struct {
	pause time.Duration
	at    time.Time
}

func (q *queue) run(ctx context.Context) {
	q.read = q.start()
	for ctx.Err() == nil {
		q.fill()
		if !q.sendIfDue(ctx) {
			sleep(ctx, readEvery)
		}
	}
}

// sendIfDue makes one attempt, if a message is due.
func (q *queue) sendIfDue(ctx context.Context) bool {
	if q.releases(q.waiting[q.released:], q.Now()) {
		q.released = len(q.waiting)
	}
	now := time.Now()
	due := slices.IndexFunc(q.waiting[:q.released], func(m message) bool { return !now.Before(q.retries[m.to].at) })
	if due >= 0 {
		q.attempt(ctx, q.waiting[due].to)
	}
	return due >= 0
}

func (q *queue) start() history.Position {
	switch d := q.cursors.copy()[q.name]; {
	case d.Events == 0:
		return history.Position{Events: q.History.FirstAt(d.Since)}
	case d.Epoch != q.epoch.Number && d.Events > q.epoch.Index: // a restore dropped events that were sent
		return history.Position{Events: q.epoch.Index}
	default:
		return positionOf(d)
	}
}

// fill turns new rows into messages.
func (q *queue) fill() {
	since := q.cursors.copy()[q.name].Since
	for len(q.waiting) < maxWaiting {
		rows, _ := q.History.Rows(q.read) // a log that cannot be read stops the broker
		if len(rows) == 0 {
			return
		}
		var doc *policy.Document
		counts, deployment := q.countWaiting(), q.deployment()
		q.History.WithDetector(func(d *alert.Detector) { doc = d.Document() })
		for _, row := range rows {
			if q.epoch.Number > 0 && row.Index >= q.epoch.Index { // after a restore, indexes may repeat
				row.ID += fmt.Sprintf("@%d", q.epoch.Number)
			}
			if row.Kind == kindTest {
				clear(q.retries)
			}
			if row.At >= since || row.Kind != summary.KindAlert {
				messages := q.messages(doc, row.Event, q.read)
				for i := range messages {
					messages[i].deployment = deployment
				}
				q.add(row.Event, messages, counts)
			}
			q.read = row.End
		}
		q.cursors.update(q.name, q.moveCursor)
	}
}

// deployment returns the start of the deployment's id, which is the hash of its first policy.
func (q *queue) deployment() string {
	first, _ := q.History.Event(0) // a log that cannot be read stops the broker
	proof, _ := event.ProofOf(first)
	return proof.Hash().String()[:12]
}

// moveCursor sets a cursor before the first message that waits.
func (q *queue) moveCursor(d *api.Delivery) {
	at := q.read
	if d.Waiting = 0; len(q.waiting) > 0 {
		at, d.Waiting = q.waiting[0].before, q.waiting[0].At
	}
	d.Epoch, d.Events, d.Alerts = q.epoch.Number, at.Events, at.Alerts
}

// attempt sends the first released messages of one recipient.
func (q *queue) attempt(ctx context.Context, to statement.Person) {
	var batch []message
	for _, m := range q.waiting[:q.released] {
		if len(batch) == cmp.Or(q.narrowed, q.batch) {
			break
		} else if m.to == to {
			batch = append(batch, m)
		}
	}
	taken, err := q.sendInTime(ctx, batch)
	if taken > 0 {
		q.remove(batch[:taken], nil)
	}
	rest := batch[taken:]
	switch rejected := errors.Is(err, errRejected); {
	case err == nil:
		q.widen()
	case ctx.Err() != nil:
	case q.giveUp == 0 && rejected:
		q.passRejected(ctx, rest)
	case q.giveUp != 0 && (rejected || q.Now().Sub(batch[len(batch)-1].At).Std() >= q.giveUp):
		q.remove(rest, err)
	default:
		q.retryLater(to, err)
	}
}

func (q *queue) sendInTime(ctx context.Context, batch []message) (taken int, err error) {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return q.sender.send(ctx, batch)
}

// remove takes the first messages of one recipient out of the queue: as sent, or with an error as given up.
func (q *queue) remove(batch []message, err error) {
	to := batch[0].to
	var others []message
	for i := 0; i < len(batch)+len(others); i++ {
		if q.waiting[i].to != to {
			others = append(others, q.waiting[i])
		}
	}
	q.waiting, q.released = q.waiting[len(batch):], q.released-len(batch)
	delete(q.retries, to)
	copy(q.waiting, others)
	q.finish(batch, err)
}

func errorText(err error) string {
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		return "the receiver's certificate is not trusted: set ca to the file of its CA certificate"
	}
	return text.Shorten(text.Printable(err.Error()), maxError)
}

func (q *queue) retryLater(to statement.Person, err error) {
	pause := min(max(2*q.retries[to].pause, firstPause), longestPause)
	wait := pause
	if refused, is := errors.AsType[*refusal](err); is {
		wait = max(pause, min(refused.retryAfter, longestAsked))
	}
	q.retries[to] = retry{pause, time.Now().Add(wait)}
	q.Log.Warn("NOTIFY: delivery failed; retrying", "address", q.name, "error", errorText(err), "again_in", wait)
	q.cursors.update(q.name, func(d *api.Delivery) { d.Error, d.Failures = errorText(err), d.Failures+1 })
}

// finish counts messages as sent, or with an error as given up.
func (q *queue) finish(batch []message, err error) {
	var lost []api.GivenUp
	tested := uint64(0)
	for _, m := range batch {
		if m.Kind == kindTest {
			tested = m.Index
		}
		if err != nil {
			q.Log.Error("NOTIFY: delivery failed; message given up", "address", q.name, "id", m.ID, "to", m.to, "error", errorText(err))
			lost = append(lost, api.GivenUp{ID: m.ID, Index: m.Index, At: m.At, To: m.to, Error: errorText(err)})
		}
	}
	q.cursors.update(q.name, func(d *api.Delivery) {
		q.moveCursor(d)
		d.Tested = max(d.Tested, tested)
		if len(q.retries) == 0 {
			d.Error = ""
		}
		d.Sent, d.Lost = d.Sent+uint64(len(batch)-len(lost)), d.Lost+uint64(len(lost))
		d.GivenUp = append(slices.Clip(d.GivenUp), lost...)
		d.GivenUp = d.GivenUp[max(0, len(d.GivenUp)-maxGivenUp):]
	})
}
