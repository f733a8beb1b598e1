package notify

import (
	"cmp"
	"errors"

	"pim-ssh/broker/summary"
)

// maxWaitingOfOne is how many messages about one person or host may wait for an address. More are given up, so that
// they do not hold up everybody else's. Alerts have no such limit, and neither have feeds.
const maxWaitingOfOne = maxWaiting / 4

var errShareUsed = errors.New("too many messages about this user or host are queued; pim-ssh audit list shows the events")

// subjectOf returns the person or host whose share a row counts for; "" for none.
func subjectOf(row summary.Event) string {
	if row.Kind == summary.KindAlert || row.Kind == kindTest {
		return ""
	}
	return cmp.Or(string(row.Person), row.Actor)
}

// countWaiting counts the waiting messages by subject.
func (q *queue) countWaiting() map[string]int {
	counts := map[string]int{}
	for _, m := range q.waiting {
		counts[subjectOf(m.Event)]++
	}
	return counts
}

// add queues the messages of one row, or gives them up. It keeps counts up to date.
func (q *queue) add(row summary.Event, messages []message, counts map[string]int) {
	subject := subjectOf(row)
	if !q.isFeed() && subject != "" && len(messages) > 0 && counts[subject] >= maxWaitingOfOne {
		q.finish(messages, errShareUsed)
		return
	}
	counts[subject] += len(messages)
	q.waiting = append(q.waiting, messages...)
}
