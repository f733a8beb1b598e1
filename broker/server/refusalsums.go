package server

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// sumPause is how often the leader logs the totals of refusals that exceeded a daily budget.
const sumPause = 5 * time.Minute

// refusalSums counts the refusals that were left out of the audit log because the signer had reached its daily limit of
// logged bytes.
//
// The counts are only in memory, so a broker loses them when it stops. Only the leader can log them, so a former leader
// keeps its counts until it is elected again.
type refusalSums struct {
	mu   sync.Mutex // guards sums
	sums map[event.Spender]event.RefusalSum
}

// count adds a refusal to the totals if it was left out of the audit log because the signer had reached its daily
// limit. It reports whether the refusal was added.
func (r *refusalSums) count(refusal error, now statement.Time) bool {
	u, is := errors.AsType[fsm.Unrecorded](refusal)
	if is {
		r.add(event.RefusalSum{Spender: u.Spender, Count: 1, From: now, Until: now})
	}
	return is
}

func (r *refusalSums) add(sum event.RefusalSum) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sums == nil {
		r.sums = map[event.Spender]event.RefusalSum{}
	}
	if old, has := r.sums[sum.Spender]; has {
		sum.Count = old.Count + sum.Count
		sum.From = min(old.From, sum.From)
		sum.Until = max(old.Until, sum.Until)
	}
	r.sums[sum.Spender] = sum
}

func (r *refusalSums) take() []event.RefusalSum {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer clear(r.sums)
	return slices.Collect(maps.Values(r.sums))
}

// SumRefusals periodically writes to the audit log how many refusals were not logged individually. It runs until ctx
// ends.
func (s *Server) SumRefusals(ctx context.Context) {
	for backoff.Sleep(ctx, sumPause) {
		s.recordRefusalSums(ctx)
	}
}

func (s *Server) recordRefusalSums(ctx context.Context) {
	for _, sum := range s.refusalSums.take() {
		if _, err := s.cluster.Propose(ctx, fsm.SumUp(sum, s.now())); err != nil {
			s.log.Warn("cannot record the count of repeated refusals; retrying", "person", sum.Person, "host", sum.Host,
				"refusals", sum.Count, "error", err)
			s.refusalSums.add(sum)
		}
	}
}
