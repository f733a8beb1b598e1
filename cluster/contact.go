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
	contactEvery = 1 * time.Second // how often to dial members that this broker has never reached, or that refused it
	askWhyEvery  = 5               // Once in this many rounds, a broker that is not a member asks the others why they refuse it.
)

// contactMembers dials each member until it has learned that member's disk ID. This broker needs the ID to notice later
// if the member's disk is replaced.
//
// If this broker is not a member, it dials all the others periodically instead. Their refusals say what an operator has
// to do.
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
			// Dial brokers that refused us again. Followers do not otherwise dial each other, so an old refusal would
			// keep showing as a broken link.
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
