package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/cluster/transport"
)

const (
	contactEvery = 1 * time.Second // how often members that were never met, or that refused, are dialled
	askWhyEvery  = 5               // a non-member asks the others why it is refused once in this many rounds
)

// contactMembers dials each member until it has learned that member's disk ID, because only a broker that knew the old
// ID can detect a replaced disk. A broker that is not a member dials all the others periodically, and their refusals
// tell it what an operator has to do.
func (n *Node) contactMembers() {
	again := time.NewTicker(contactEvery)
	defer again.Stop()
	for round := 0; ; round++ {
		seats := n.Seats()
		member := slices.ContainsFunc(seats, func(s transport.Seat) bool { return s.ID() == n.id })
		if !member && round%askWhyEvery == 0 {
			for _, name := range slices.Sorted(maps.Keys(n.Chain().Current().Brokers)) {
				n.contact(name)
			}
		}

		refusals := n.Refusals()
		for _, seat := range seats {
			isUnknown := seat.Disk == "" && !n.admission.HasMet(seat.Name)
			// Followers do not otherwise dial each other, so a refusal would outlast its cause and show as a broken link.
			_, hasRefused := refusals[seat.Name]
			if member && (isUnknown || hasRefused) {
				n.contact(seat.Name)
			}
		}

		if n.Leader() == "" {
			n.askForPolicies()
		}

		select {
		case <-again.C:
		case <-n.closing:
			return
		}
	}
}

// askForPolicies asks every broker for newer policy revisions. This broker may need them to recognise a leader that was
// added, or changed its key, while this broker was offline.
func (n *Node) askForPolicies() {
	var asked sync.WaitGroup
	for name := range n.Chain().Current().Brokers {
		asked.Go(func() { _, _ = n.askStatus(context.Background(), name) }) // unreachable brokers are skipped
	}
	asked.Wait()
}

// contact exchanges hellos with another broker.
func (n *Node) contact(name statement.BrokerName) {
	if name == n.name {
		return
	}
	n.transport.Contact(name, contactEvery)
}
