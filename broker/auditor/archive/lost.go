package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
)

// If brokers have deleted events that no archive has, the archive gets a placeholder for them, called a lost period.
// The placeholder has only the events' hash tiles and their archive snapshot, which is enough for later periods to
// follow it. Verify always reports a lost period as damage, because anybody who can write to the archive could have
// created one.

// ErrLost means that events cannot be read, because brokers have deleted them and the archive does not have them.
var ErrLost = errors.New("they are lost")

func (p Period) lostFault() *tiles.Fault {
	return faultIn(ManifestName(p.Number), fmt.Errorf("brokers dropped the events %d to %d, up to %s, and %w", p.First, p.Size-1, p.Until, ErrLost))
}

// AppendLost adds a placeholder period for events that brokers have dropped and the archive lacks. The period ends at
// the given archive snapshot, which an operator must have signed.
func (a *Archive) AppendLost(ctx context.Context, auditLog logtree.Source, signed logtree.Signed, c *carryover.Snapshot) error {
	w, p, err := a.begin(auditLog, signed, c.Size(), true)
	if err == nil {
		err = w.copy(ctx, p, nil)
	}
	if err != nil {
		return err
	}
	return w.finish(ctx, p, c, map[string][]byte{snapshotFile: c.Bytes()})
}

// Kept returns an event from a period whose events were lost, if that period's archive snapshot has a copy of it.
// Otherwise it returns nil. The event is unverified.
func (a *Archive) Kept(index uint64) []byte { return a.kept[index] }

// linksOfLost builds a search index for a period whose events were lost. The index covers only the few events of which
// the period's archive snapshot has copies.
func (a *Archive) linksOfLost(ctx context.Context, p Period) (links, error) {
	c, err := a.Snapshot(ctx, p)
	if err != nil {
		return links{}, err
	}
	x, _ := newIndexer(nil) // cannot fail without a snapshot to decode

	for _, kept := range c.Kept() {
		e, err := event.DecodeUnchecked(kept.Leaf)
		if err != nil {
			return links{}, Damage{faultIn(p.file(snapshotFile), err)}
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

// needsLost reports whether the search needs any events from p, a period whose events were lost.
func (s *search) needsLost(p Period, l *links) bool {
	return (s.ID == "" && s.First < p.Size && s.End > p.First) || s.hasLaterThatFits() ||
		slices.ContainsFunc(l.Threads, func(t *thread) bool { return s.fits(s.withLater(*t)) })
}
