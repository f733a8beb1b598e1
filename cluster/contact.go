package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/transport"
)

const (
	contactEvery = 1 * time.Second // how often to dial members that this broker has never reached, or that refused it
	// A broker that is not a cluster member dials the others once in this many contactEvery intervals, to learn why
	// they refuse it.
	askWhyEvery = 5
)

// contactMembers makes sure that this broker learns every other member's disk ID, by dialling each member until a
// handshake succeeds. The ID lets this broker notice later if a member's disk was replaced.
//
// If this broker is not a member itself, it periodically dials all brokers in the policy instead. They refuse it with
// an error message that says what an operator has to do.
func (n *Node) contactMembers() {
	again := time.NewTicker(contactEvery)
	defer again.Stop()
	for round := 0; ; round++ {
		seats := n.Seats()
		member := slices.ContainsFunc(seats, func(s transport.Seat) bool { return s.ID() == n.id })
		if !member && round%askWhyEvery == 0 {
			for _, name := range lists.SortedKeys(n.Chain().Current().Brokers) {
				n.contact(name)
			}
		}

		refusals := n.Refusals()
		for _, seat := range seats {
			isUnknown := seat.Disk == "" && !n.admission.HasMet(seat.Name)
			// Also redial any broker that has refused us, because a successful connection clears the refusal. Followers
			// do not otherwise dial each other, so the link would keep being shown as broken.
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

// contact connects to another broker only to perform the handshake, in which the two exchange their disk IDs.
func (n *Node) contact(name statement.BrokerName) {
	if name == n.name {
		return
	}
	n.transport.Contact(name, contactEvery)
}
