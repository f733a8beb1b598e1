package server

import (
	"context"
	"slices"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// poolRounds sets how often pool hosts are checked for lost contact. The interval is the shortest timeout
// (Pool.Silence) of any pool, divided by poolRounds.
const poolRounds = 10

// silences maps each pool host's identity key to how long the host has been out of contact.
//
// A host must not be removed because the brokers were down, frozen or without a leader. The times are therefore not
// read from a clock. Instead, each check adds its planned interval. For the same reason, the map is discarded when this
// broker stops being the leader.
type silences map[statement.Key]time.Duration

// DropSilentHosts removes pool hosts that have stopped responding. It acts only on the leader, and runs until ctx ends.
func (s *Server) DropSilentHosts(ctx context.Context) {
	var silent silences
	for pause := policy.MinSilence.Std() / poolRounds; backoff.Sleep(ctx, pause); {
		silent, pause = s.lookForPoolHosts(ctx, silent, pause)
	}
}

// lookForPoolHosts checks once which pool hosts are out of contact, and removes those that have reached their pool's
// timeout. The "before" map says how long each host had been out of contact at the previous check, and "pause" is the
// interval since then. It returns the updated map and the interval until the next check.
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
			// Forget how long the host was out of contact. If it enrols again before the next check, its timeout must
			// start from zero.
			delete(now, dropped.Identity)
		}
	}
	return now, shortest.Std() / poolRounds
}

// forgetPoolHosts deletes the pool hosts that were last seen before the given time. Pools keep creating new host names,
// so the map would otherwise grow for ever.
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

// poolHostsAsLeader returns all pool hosts, sorted by name. It returns none if this broker is not the leader.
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
