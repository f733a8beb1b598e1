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
	askWhyEvery  = 5               // of those times, how often a broker that is no member asks the others why
)

// contactMembers dials each member until its disk is known: a replaced disk can only be noticed by brokers that knew
// the old one. A broker that is no member dials all others now and then, and learns from their refusals what an
// operator has to do.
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

// askForPolicies asks every broker for the policies that it knows. The leader may have been added, or have got its key,
// while this broker was away.
func (n *Node) askForPolicies() {
	var asked sync.WaitGroup
	for name := range n.Chain().Current().Brokers {
		asked.Go(func() { _, _ = n.askStatus(context.Background(), name) }) // who does not answer has nothing to say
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
