package notify

import (
	"context"
	"errors"
	"slices"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
)

const longestCriticalPause = time.Minute

// critical is a critical alert for one recipient. Each is sent and retried separately, so that no other message can
// delay it.
type critical struct {
	message
	retry   retry
	sending bool
}

func (c *critical) hasFailed() bool { return c.retry.failures > 0 }

func isCritical(row summary.Event) bool {
	return row.Kind == summary.KindAlert && row.Severity == policy.Critical
}

// fillCritical queues new critical alerts. It reads them directly from the detector, so that a backlog of events does
// not delay them.
func (q *queue) fillCritical(since statement.Time) {
	var found []alert.Alert
	from := q.criticalRead
	q.History.WithDetector(func(d *alert.Detector) {
		for _, a := range d.After(statement.AlertID{Event: max(from.Events, 1) - 1, N: from.Alerts}) {
			if len(q.critical)+len(found) >= maxWaiting {
				return
			}
			if a.Severity == policy.Critical && a.At >= since {
				found = append(found, a)
			}
			q.criticalRead = history.Position{Events: a.ID.Event + 1, Alerts: a.ID.N}
		}
		q.criticalRead = later(from, history.Position{Events: d.Events, Alerts: d.Raised})
	})
	if q.criticalRead == from {
		return
	}

	read := q.criticalRead
	doc := q.document()
	deployment := q.deployment()
	for _, a := range found {
		// Temporarily move the read position back to just before this alert. If forEachMailbox drops a message, it
		// saves the position as our delivery progress. A later position would wrongly mark the alerts that this loop
		// has not queued yet as handled.
		q.criticalRead = history.Position{Events: a.ID.Event + 1, Alerts: a.ID.N - 1}
		about := q.withCircumstances(q.newMessage(a.Summary(), q.criticalRead, deployment))
		for _, m := range q.forEachMailbox(q.messages(doc, about)) {
			q.critical = append(q.critical, &critical{message: m})
		}
	}
	q.criticalRead = read
	q.cursors.update(q.name, q.moveCursor)
}

// nextCritical returns a call for the next critical alert that is due, or nil. First attempts take priority over
// retries.
func (q *queue) nextCritical() *call {
	var next *critical
	sending := 0
	now := time.Now()
	for _, c := range q.critical {
		if c.sending {
			sending++
		} else if !now.Before(c.retry.at) && !now.Before(q.retries[c.recipient()].notBefore) && (next == nil || c.retry.at.Before(next.retry.at)) {
			next = c
		}
	}

	if next == nil || sending >= maxCriticalCalls || (next.hasFailed() && sending >= maxCriticalCalls/2) {
		return nil
	}
	next.sending = true
	return &call{batch: []message{next.message}, critical: next}
}

func (q *queue) settleCritical(ctx context.Context, c *call) {
	one := c.critical
	one.sending = false
	if c.taken > 0 {
		c.err = nil
	}
	switch {
	case c.err != nil && ctx.Err() != nil:
	case c.err == nil || errors.Is(c.err, errRejected) || q.isTooOld(one.message):
		q.critical = slices.DeleteFunc(q.critical, func(other *critical) bool { return other == one })
		if !time.Now().Before(q.retries[one.recipient()].notBefore) {
			delete(q.retries, one.recipient())
		}
		q.finish(c.batch, c.err)
	default:
		one.retry = q.failed(one.retry, longestCriticalPause, c.err)
		if !one.retry.notBefore.IsZero() {
			q.retries[one.recipient()] = one.retry
		}
	}
}
