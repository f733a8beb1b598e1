package server

import (
	"context"
	"slices"
	"sync"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// askForLinks asks each reachable broker which others it can connect to, and sets its Reaches field. A broken link
// between two followers would otherwise show only when the leader fails.
func (s *Server) askForLinks(ctx context.Context, doc *policy.Document, cluster api.Cluster) {
	if s.peers == nil || len(doc.Brokers) == 1 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, 2*statusTimeout)
	defer cancel()
	var asked sync.WaitGroup
	for i := range cluster.Brokers {
		b := &cluster.Brokers[i]
		asked.Go(func() {
			if b.Name == cluster.AnsweredBy {
				b.Reaches = s.reaches(ctx)
			} else if b.Reachable {
				// Ignore errors. We then just do not know which other brokers that broker can reach.
				b.Reaches, _ = s.peers.Reaches(ctx, doc.Brokers[b.Name])
			}
		})
	}
	asked.Wait()
}

// reaches returns this broker and those that it can connect to.
func (s *Server) reaches(ctx context.Context) []statement.BrokerName {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	brokers := s.member.Chain().Current().Brokers
	names := lists.SortedKeys(brokers)

	var probes sync.WaitGroup
	for i, name := range names {
		if name == s.member.Self().Name {
			continue
		}
		probes.Go(func() {
			if _, err := api.Probe(ctx, nil, brokers[name]); err != nil {
				names[i] = ""
			}
		})
	}
	probes.Wait()
	return slices.DeleteFunc(names, func(name statement.BrokerName) bool { return name == "" })
}
