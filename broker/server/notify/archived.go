package notify

import (
	"fmt"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/server/history"
)

// Needs returns an error if any destination has yet to receive an event with index < size. Those events must then not
// be dropped.
func (n *Notifier) Needs(size uint64) error {
	cursors := n.cursors.copy()
	for _, name := range lists.SortedKeys(cursors) {
		next := cursors[name].Events
		if next == 0 {
			next = n.History.FirstAt(cursors[name].Since)
		}
		if next < size {
			return fmt.Errorf("the destination %q in its broker.yaml has not received all of them yet; see pim-ssh "+
				"alerts notify status", name)
		}
	}
	return nil
}

// skipArchived skips events that were archived before this destination received them, and records them as lost.
//
// Brokers normally keep events until every destination has them. But a new SIEM export may start from the beginning of
// the log. Or the other brokers may not have waited for this destination, because it was missing from their
// broker.yaml.
func (q *queue) skipArchived() {
	first := q.History.First()
	if q.read.Events >= first {
		return
	}

	const reason = "events were archived before this destination received them; get them with pim-ssh audit export"
	from := q.read.Events
	q.Log.Error("NOTIFY: "+reason, "address", q.name, "from", from, "before", first)
	q.read = history.Position{Events: first}
	q.cursors.update(q.name, func(d *api.Delivery) {
		d.Lost += first - from
		listGivenUp(d, api.GivenUp{ID: fmt.Sprintf("%d-%d", from, first-1), Index: from, At: q.Now(), Error: reason})
		q.moveCursor(d)
	})
}
