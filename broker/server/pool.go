package server

import (
	"context"
	"slices"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/backoff"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// poolRounds is how often hosts are looked for within the shortest silence of a pool.
const poolRounds = 10

// silences has for how long this leader has looked in vain for each host of a pool, by identity.
//
// It adds up rounds and reads no clock, and a broker that stops leading forgets it. So the time in which brokers were
// down, frozen or without a leader counts against no host.
type silences map[statement.Key]time.Duration

// DropSilentHosts drops the hosts of pools that have fallen silent, while this broker leads and until ctx ends.
func (s *Server) DropSilentHosts(ctx context.Context) {
	var silent silences
	for pause := policy.MinSilence.Std() / poolRounds; backoff.Sleep(ctx, pause); {
		silent, pause = s.lookForPoolHosts(ctx, silent, pause)
	}
}

// lookForPoolHosts is one round, after a pause. It returns the silences, and the pause before the next round.
func (s *Server) lookForPoolHosts(ctx context.Context, before silences, pause time.Duration) (silences, time.Duration) {
	s.lastSeen.forgetPoolHosts(s.member.Chain().Current(), s.now().Add(-statement.MaxPoolToken))
	doc, hosts := s.poolHostsAsLeader(ctx)
	if len(hosts) == 0 {
		return nil, policy.MinSilence.Std() / poolRounds
	}
	heard := s.gather(ctx, doc, hosts, false)
	now := silences{}
	shortest := policy.DefaultSilence
	var due []event.PoolHost
	for _, h := range hosts {
		limit := doc.Pools[h.Pool].Silence
		shortest = min(shortest, limit)
		now[h.Identity] = 0
		if silence, known := before[h.Identity]; known && !heard.heardWithin(h.Name, max(pause, api.SilentAfter)) {
			now[h.Identity] = silence + pause
		}
		if now[h.Identity] >= limit.Std() {
			due = append(due, event.PoolHost{Host: h.Name, Identity: h.Identity})
		}
	}
	for some := range slices.Chunk(due, fsm.MaxDropsAtOnce) {
		if _, err := s.cluster.Propose(ctx, fsm.DropSilent(some, s.now())); err != nil {
			s.log.Warn("cannot remove pool hosts that have stopped responding; retrying", "error", err)
			break
		}
		for _, dropped := range some {
			delete(now, dropped.Identity) // it may be back before the next round
		}
	}
	return now, shortest.Std() / poolRounds
}

// forgetPoolHosts forgets the names of pools that this broker has not seen since a time: there is no end to them.
func (s *lastSeen) forgetPoolHosts(doc *policy.Document, oldest statement.Time) {
	if len(doc.Pools) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for host, at := range s.at {
		if at >= oldest {
			continue
		}
		if _, inPool := doc.PoolOf(string(host)); inPool {
			delete(s.at, host)
		}
	}
}

// poolHostsAsLeader returns the hosts of pools, sorted by name; none on a broker that does not lead.
func (s *Server) poolHostsAsLeader(ctx context.Context) (doc *policy.Document, hosts []*fsm.EnrolledHost) {
	var enrolled fsm.HostList
	if len(s.member.Chain().Current().Pools) == 0 || s.readAsLeader(ctx, func(state *fsm.State) {
		doc = state.Chain().Current()
		enrolled = state.HostList()
	}) != nil {
		return nil, nil
	}
	return doc, slices.Collect(enrolled.Where(func(h *fsm.EnrolledHost) bool { return h.Pool != "" }))
}
