package notify

import (
	"cmp"
	"errors"

	"pim-ssh/broker/rules/summary"
)

// maxWaitingOfOne limits the queued messages about one user or host, per destination. Further messages are dropped, so
// that they do not delay everybody else's. The limit does not apply to alerts or SIEM exports.
const maxWaitingOfOne = maxWaiting / 4

var errShareUsed = errors.New("too many messages about this user or host are queued; pim-ssh audit list shows the events")

// subjectOf returns the user or host that an event is about, for applying the maxWaitingOfOne limit. It returns "" for
// alerts and test notifications, which are not limited.
func subjectOf(row summary.Event) string {
	if row.Kind == summary.KindAlert || row.Kind == kindTest {
		return ""
	}
	return cmp.Or(string(row.Person), row.Actor)
}

// countWaiting counts the queued messages about each user or host.
func (q *queue) countWaiting() map[string]int {
	counts := map[string]int{}
	for _, m := range q.waiting {
		counts[subjectOf(m.Event)]++
	}
	return counts
}

// add queues the messages for one event. It drops them instead if too many messages about the same user or host are
// already queued (maxWaitingOfOne). The counts map holds those numbers, and add updates it.
func (q *queue) add(row summary.Event, messages []message, counts map[string]int) {
	subject := subjectOf(row)
	if !q.isSIEMExport() && subject != "" && len(messages) > 0 && counts[subject] >= maxWaitingOfOne {
		q.finish(messages, errShareUsed)
		return
	}
	counts[subject] += len(messages)
	q.waiting = append(q.waiting, messages...)
}
