package notify

import (
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/server/history"
)

// Needs returns nil if every address is past the events before size. Otherwise they must not be dropped.
func (n *Notifier) Needs(size uint64) error {
	cursors := n.cursors.copy()
	for _, name := range slices.Sorted(maps.Keys(cursors)) {
		next := cursors[name].Events
		if next == 0 {
			next = n.History.FirstAt(cursors[name].Since)
		}
		if next < size {
			return fmt.Errorf("the destination %q in its broker.yaml has not received all of them yet; see pim-ssh "+
				"notify status", name)
		}
	}
	return nil
}

// skipArchived moves a queue past events that this broker does not hold. That takes a cursor which no broker has moved
// since: the address was not in the others' broker.yaml.
func (q *queue) skipArchived() {
	first := q.History.First()
	if q.read.Events >= first {
		return
	}
	q.Log.Error("NOTIFY: events were archived before this destination received them; get them with pim-ssh audit export",
		"address", q.name, "from", q.read.Events, "before", first)
	lost := first - q.read.Events
	q.read = history.Position{Events: first}
	q.cursors.update(q.name, func(d *api.Delivery) { d.Lost += lost; q.moveCursor(d) })
}
