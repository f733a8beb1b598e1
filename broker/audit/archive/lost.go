package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker/audit"
	"pim-ssh/broker/audit/archive/carryover"
	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/event"
)

// A lost period is a placeholder for events that brokers have dropped and that no archive has. It has their hash tiles
// and their archive snapshot, so that later periods can follow it. Verify always reports it, because anybody who can
// write to the archive could have created it.

// ErrLost is the error for events of a lost period.
var ErrLost = errors.New("they are lost")

func (p Period) lostFault() *tiles.Fault {
	return faultIn(ManifestName(p.Number), fmt.Errorf("brokers dropped the events %d to %d, up to %s, and %w", p.First, p.Size-1, p.Until, ErrLost))
}

// AppendLost adds a placeholder period for events that brokers have dropped and the archive lacks. The period ends at
// the given archive snapshot, which an operator must have signed.
func (a *Archive) AppendLost(ctx context.Context, auditLog audit.Source, signed audit.Signed, c *carryover.Carryover) error {
	w, p, err := a.begin(auditLog, signed, c.Size(), true)
	if err == nil {
		err = w.copy(ctx, p, nil)
	}
	if err != nil {
		return err
	}
	return w.finish(ctx, p, c, map[string][]byte{carryoverFile: c.Bytes()})
}

// Kept returns an event from a period whose events were lost, if that period's archive snapshot has a copy of it.
// Otherwise it returns nil. The event is unverified.
func (a *Archive) Kept(index uint64) []byte { return a.kept[index] }

// linksOfLost builds an index of the events that survive in a lost period's archive snapshot.
func (a *Archive) linksOfLost(ctx context.Context, p Period) (links, error) {
	c, err := a.Carryover(ctx, p)
	if err != nil {
		return links{}, err
	}
	x, _ := newIndexer(nil) // cannot fail without a snapshot to decode

	for _, kept := range c.Kept() {
		e, err := event.DecodeUnchecked(kept.Leaf)
		if err != nil {
			return links{}, Damage{faultIn(p.file(carryoverFile), err)}
		}
		if kept.Index >= p.First {
			a.kept[kept.Index] = kept.Leaf
			x.add(e)
		}
	}

	requests, l := x.finish()
	l.Threads = append(l.Threads, requests...)
	return l, nil
}

// needsLost reports whether an answer would lack events of a lost period.
func (s *search) needsLost(p Period, l *links) bool {
	return (s.ID == "" && s.First < p.Size && s.End > p.First) || s.hasLaterThatFits() ||
		slices.ContainsFunc(l.Threads, func(t *thread) bool { return s.fits(s.withLater(*t)) })
}
