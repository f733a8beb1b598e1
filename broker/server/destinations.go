package server

import (
	"context"
	"maps"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
)

// compareDestinations compares the notification settings of the brokers that could become the leader, and stores any
// problems in their DestinationProblems fields. It skips unreachable brokers. Only the leader sends notifications, so a
// mistake on another broker would otherwise go unnoticed until that broker is elected.
func (s *Server) compareDestinations(ctx context.Context, doc *policy.Document, cluster api.Cluster) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()

	byBroker := map[int]api.Deliveries{}
	union := api.Deliveries{}
	for i, b := range cluster.Brokers {
		canLead := b.Membership == api.MembershipVoter || b.Membership == api.MembershipCatchingUp
		if !canLead || !b.Reachable {
			continue
		}
		if b.Name == cluster.AnsweredBy {
			byBroker[i] = s.deliveries()
		} else if theirs, err := s.peers.Deliveries(ctx, doc.Brokers[b.Name]); err == nil {
			byBroker[i] = theirs
		}
		maps.Copy(union, byBroker[i])
	}

	for i, own := range byBroker {
		b := &cluster.Brokers[i]
		for _, name := range lists.SortedKeys(union) {
			if problem := destinationProblem(name, own, byBroker); problem != "" {
				b.DestinationProblems = append(b.DestinationProblems, problem)
			}
		}
	}
}

func destinationProblem(name string, own api.Deliveries, all map[int]api.Deliveries) string {
	destination, exists := own[name]
	margin := 0 // the number of brokers with the same settings, minus the number with different ones
	for _, other := range all {
		if other[name].Checksum == destination.Checksum {
			margin++
		} else if other[name].Checksum != "" {
			margin--
		}
	}

	switch {
	case !exists:
		return "lacks the destination " + name
	case destination.Invalid:
		return "cannot use the destination " + name + ": " + destination.Error
	// This broker's settings are not those of the majority.
	case margin <= 0:
		return "has a different URL or filter for the destination " + name
	}
	return ""
}
