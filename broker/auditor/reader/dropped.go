package reader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sort"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditor/archive"
	"pim-ssh/broker/auditor/archive/store"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// This file reads the events that a broker has dropped from the archive, so that its log appears complete.

// ArchiveLocation returns the archive's location, or "" if there is none. It also searches earlier revisions, because
// an archive that was removed from the policy still has its events.
func (c Config) ArchiveLocation() string {
	if c.Archive != "" {
		return c.Archive
	}
	for doc := range c.Chain().Versions(1, policy.TopicArchive) {
		if doc.Archive != nil {
			return doc.Archive.At
		}
	}
	return ""
}

// OpenArchive opens the archive at ArchiveLocation.
func (c Config) OpenArchive(ctx context.Context) (*archive.Archive, error) {
	at, err := store.Open(c.ArchiveLocation(), c.Getenv, c.Now)
	if err != nil {
		return nil, err
	}
	return archive.Open(ctx, at, c.Chain())
}

// dropped describes the oldest events of a log, which the broker no longer holds. Nothing is fetched until it is
// needed.
type dropped struct {
	statement.Archive // zero if nothing was dropped; for a copy of a log, only Size is set

	size          func() (uint64, error)              // returns the current number of dropped events
	fetchSnapshot func() (*carryover.Snapshot, error) // fetches the broker's archive snapshot; nil for a copy
	archive       func() (*archive.Archive, error)
	eventsFor     func(l summary.Lookup, named []uint64) ([]uint64, error)
}

// fetchDropped asks a broker how many of its oldest events it has deleted after they were archived. The broker must back
// its answer with the operator's signed message that allowed the deletion.
func (l *Logs) fetchDropped(ctx context.Context, r *Log) error {
	c := l.config
	one := r.api
	ask := func() (statement.Archive, error) {
		shown, err := one.Archived(ctx)
		if err != nil || shown.Statement == nil {
			return statement.Archive{}, err
		}
		return carryover.OpenStatement(*shown.Statement, c.Chain())
	}

	signed, err := ask()
	if err == nil && signed.Size > r.Signed.Size {
		err = broker.Refusef(broker.Unavailable, "", "it has dropped %d events, but has signed only %d", signed.Size, r.Signed.Size)
	}
	if err != nil {
		return err
	}

	r.dropped.Archive = signed
	r.dropped.size = func() (uint64, error) {
		now, err := ask()
		return now.Size, err
	}

	own := r.Source
	head := r.Signed.LogHead
	r.dropped.fetchSnapshot = sync.OnceValues(func() (*carryover.Snapshot, error) {
		if signed.Size == 0 {
			return nil, nil
		}
		shown, err := one.Carryover(ctx)
		if err != nil {
			return nil, err
		}
		from, err := carryover.Open(shown.Data, shown.Statement, c.Chain())
		if err == nil && from.Size() != signed.Size {
			return nil, errDroppedMeanwhile
		}
		if err == nil {
			err = logtree.Extends(own, from.Edge().LogHead, head)
		}
		return from, err
	})

	l.joinArchive(ctx, r)
	return nil
}

var errDroppedMeanwhile = broker.Refusef(broker.Conflict, "run the command again", "the broker dropped events while "+
	"they were being read")

// findDropped works out how many events a copy of a log has dropped, by searching for its first bundle.
func (l *Logs) findDropped(ctx context.Context, r *Log) {
	has := func(n int) bool {
		_, err := r.Source(tiles.BundlePath(uint64(n), logtree.Width))
		return !errors.Is(err, fs.ErrNotExist)
	}
	var size uint64
	if !has(0) {
		size = uint64(sort.Search(int(r.Signed.Size/logtree.Width), has)) * logtree.Width
	}
	r.dropped.Size = size
	r.dropped.size = func() (uint64, error) { return size, nil }
	l.joinArchive(ctx, r)
}

// joinArchive wraps r.Source so that it reads dropped files from the archive.
func (l *Logs) joinArchive(ctx context.Context, r *Log) {
	c := l.config
	own := r.Source
	d := r.dropped
	open := sync.OnceValues(func() (*archive.Archive, error) {
		a, err := c.OpenArchive(ctx)
		if err == nil {
			err = a.CheckHas(d.Size)
			l.noteLost(a)
		}
		return a, needsArchive(c, err)
	})
	source := sync.OnceValues(func() (logtree.Source, error) {
		a, err := open()
		if err != nil {
			return nil, err
		}
		return a.Source(ctx), nil
	})

	r.dropped.archive = open
	r.dropped.eventsFor = func(l summary.Lookup, named []uint64) ([]uint64, error) {
		a, err := open()
		if err != nil {
			return nil, err
		}
		found, err := a.EventsFor(ctx, l, d.Size, named)
		return found, needsArchive(c, err)
	}

	r.Source = func(name string) ([]byte, error) {
		if isBundle, _ := tiles.CheckPath(name); !isBundle || !tiles.IsBefore(d.Size, name) {
			if data, err := own(name); !errors.Is(err, fs.ErrNotExist) || !d.has(name) {
				return data, err
			}
		}
		read, err := source()
		if err != nil {
			return nil, err
		}
		data, err := read(name)
		return data, needsArchive(c, err)
	}
}

func (l *Logs) noteLost(a *archive.Archive) {
	var from statement.Time
	for _, p := range a.Periods() {
		if p.Lost {
			l.add(verdict.Reason{State: verdict.Incomplete, Code: EventsNotChecked, From: from, Until: p.Until, Text: fmt.Sprintf(
				"the events %d to %d, up to %s, are lost, so details of older grants may be missing", p.First, p.Size-1, p.Until)})
		}
		from = p.Until
	}
}

// has reports whether a file of the log holds only events that the broker has dropped. Before answering no, it asks the
// broker for its current count, because the broker may drop more events while its log is being read.
func (d dropped) has(name string) bool {
	if _, err := tiles.CheckPath(name); err != nil || tiles.IsBefore(d.Size, name) {
		return err == nil
	}
	size, _ := d.size() // If the broker cannot be asked, size is 0. The file then counts as missing instead of archived.
	return tiles.IsBefore(size, name)
}

// ErrNeedsArchive means that the archive is needed but cannot be read. That alone does not mean that the log failed
// verification.
var ErrNeedsArchive = errors.New("this requires events that are only in the archive")

// needsArchive wraps an error from the archive in ErrNeedsArchive. The result is never of kind Missing, which callers
// would take to mean that the thing they looked for does not exist.
func needsArchive(c Config, err error) error {
	if err == nil {
		return nil
	}
	hint := "get access to the archive, or specify a copy with --archive; a later --since may avoid the need for it"
	refusal := broker.Refusef(broker.Invalid, hint, "%w %s: %v", ErrNeedsArchive, c.ArchiveLocation(), err)
	if errors.As(err, new(archive.Damage)) { // a damaged archive fails verification, as it does in Verify
		refusal.Hint = verifyHint
		refusal.Err = fmt.Errorf("%w: %w", ErrNeedsArchive, ErrFailed)
		if c.Archive != "" {
			refusal.Hint += " --archive " + c.Archive
		}
	}
	return refusal
}

// First returns the index of the first event that the log has not dropped.
func (r Log) First() uint64 { return r.dropped.Size }

// ArchiveSnapshot fetches the broker's archive snapshot, without reading the archive. It returns nil if no events were
// dropped.
func (r Log) ArchiveSnapshot() (*carryover.Snapshot, error) {
	if r.dropped.Size == 0 {
		return nil, nil
	}
	if r.dropped.fetchSnapshot == nil {
		return nil, broker.Refusef(broker.Invalid, "specify the archive with --archive", "the copy %s begins at event %d, but has no "+
			"archive snapshot", r.Name, r.dropped.Size)
	}
	from, err := r.dropped.fetchSnapshot()
	if err != nil && cmp.Or(broker.KindOf(err), broker.Missing) == broker.Missing {
		return nil, failed(verifyHint, "the archive snapshot of %s: %v", r.Name, err)
	}
	return from, err
}
