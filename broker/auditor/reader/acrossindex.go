package reader

import (
	"cmp"
	"slices"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditor/archive"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// acrossIndex finds events in a log that is partly archived, by combining a broker's index with the archive's index.
//
// The archive is opened only if necessary. A broker's index still lists the archived events that later events depend
// on, such as enrolments, and the broker's archive snapshot has copies of some of them. If those copies are enough for
// a query, the archive is not read.
type acrossIndex struct {
	auditLog Log
	// readsArchive is set once any query has needed the archive. All later queries then read the archive too, because
	// verifying an old grant also needs old enrolments and keys.
	readsArchive bool
	kept         []carryover.Kept // the events in the archive snapshot; nil until they are needed
}

// pageSize is the number of dropped events in one page of results.
const pageSize = 4096

// later queries the broker's index, and checks that the broker has not dropped more events in the meantime.
func (x *acrossIndex) later(l summary.Lookup, from uint64) ([]uint64, error) {
	page, err := x.auditLog.index(l, from)
	if err != nil {
		return nil, err
	}
	size, err := x.auditLog.dropped.size()
	if err == nil && size != x.auditLog.dropped.Size {
		err = errDroppedMeanwhile
	}
	return page, err
}

// prepare finds the archived events that a query needs. It returns a function that lists, page by page, their log
// indexes and then those of the matching events that the broker still holds.
func (x *acrossIndex) prepare(l summary.Lookup) (indexFunc, error) {
	size := x.auditLog.dropped.Size
	if size == 0 {
		return x.later, nil
	}

	older, err := x.named(l)
	if err == nil && !x.readsArchive {
		x.readsArchive, err = x.needsArchive(l, older)
	}
	if err == nil && x.readsArchive {
		var more []uint64
		more, err = x.auditLog.dropped.eventsFor(l, older)
		older = lists.SortedSet(append(older, more...))
	}

	end := min(l.End, size) // Include every archived event in the query's time range, [l.First, end), even if no index lists it.
	if l.ID != "" {
		end = 0
	}

	return func(_ summary.Lookup, from uint64) (page []uint64, err error) {
		next, _ := slices.BinarySearch(older, from)
		for ; next < len(older) && (older[next] < l.First || from >= end || l.First >= end); next++ {
			page = append(page, older[next])
		}
		for index := max(from, l.First); index < end && len(page) < pageSize; index++ {
			page = append(page, index)
		}
		if len(page) == 0 {
			return x.later(l, max(from, size))
		}
		return page, nil
	}, err
}

// named asks the broker which events a query needs, and returns only those that the broker has archived and deleted.
func (x *acrossIndex) named(l summary.Lookup) (older []uint64, err error) {
	for from := uint64(0); ; from = older[len(older)-1] + 1 {
		page, err := x.later(l, from)
		end, _ := slices.BinarySearch(page, x.auditLog.dropped.Size)
		older = append(older, page[:end]...)
		if end == 0 || end < len(page) || page[end-1] < from {
			return older, err
		}
	}
}

func (x *acrossIndex) needsArchive(l summary.Lookup, named []uint64) (bool, error) {
	if l.ID == "" && l.Until != beforeAnyEvent && l.First < x.auditLog.dropped.Size {
		return true, nil
	}
	if l.ID != "" {
		own, err := x.later(summary.Lookup{ID: l.ID}, x.auditLog.dropped.Size)
		if err != nil || len(own) == 0 {
			return true, err
		}
	}

	if len(named) > 0 && x.kept == nil {
		from, err := x.auditLog.ArchiveSnapshot()
		if err != nil {
			return false, err
		}
		x.kept = from.Kept()
	}

	return slices.ContainsFunc(named, func(index uint64) bool {
		e, err := decode(x.keptLeaf(index))
		// The archive is needed if the snapshot lacks the event, or if the event is about a request or session. The
		// snapshot has only some of the events of a request or session.
		return err != nil || summary.Of(e).Thread() != ""
	}), nil
}

// keptLeaf returns the copy of an archived event that the broker's archive snapshot holds. An operator's signature
// covers that copy. It returns nil if the snapshot has no copy, or if x reads the archive instead.
func (x *acrossIndex) keptLeaf(index uint64) []byte {
	if x == nil || x.readsArchive {
		return nil
	}
	if at, isKept := slices.BinarySearchFunc(x.kept, index, func(k carryover.Kept, index uint64) int {
		return cmp.Compare(k.Index, index)
	}); isKept {
		return x.kept[at].Leaf
	}
	return nil
}

// leafOfLost recovers an event from an archive period whose events were lost, if that period's snapshot has a copy. It
// verifies the copy against the log's Merkle tree, and returns nil if there is no valid copy.
func (x *acrossIndex) leafOfLost(index uint64) []byte {
	if x == nil || !x.readsArchive {
		return nil
	}
	a, err := x.auditLog.dropped.archive()
	if err != nil || a.Kept(index) == nil {
		return nil
	}
	proven, err := logtree.ProvenHashes(x.auditLog.Signed.LogHead, x.auditLog.Source).ReadHashes([]int64{tlog.StoredHashIndex(0, int64(index))})
	if err != nil || proven[0] != tlog.RecordHash(a.Kept(index)) {
		return nil
	}
	return a.Kept(index)
}

// around narrows the search for the first event at or after the given time. It returns the index range of either one
// archive period, or the events that the broker still holds. It does not open the archive if the time is later than all
// events that the broker has deleted.
func (x *acrossIndex) around(at statement.Time, isLate func(index uint64) bool,
	read func(index uint64) (event.Event, error)) (first, end uint64, err error) {
	d := x.auditLog.dropped
	size := x.auditLog.Signed.Size
	if (d.Until != 0 && d.Until < at) || (d.Until == 0 && d.Size < size && !isLate(d.Size)) {
		return d.Size, size, nil
	}

	a, err := d.archive()
	if err != nil {
		return 0, 0, err
	}
	before, p := a.Around(at)
	// Around relied on the periods' end times in the manifests, which are unverified. Check each against the period's
	// last event.
	for _, next := range []archive.Period{before, p} {
		if next.Number == 0 || next.Lost || next.Size > d.Size {
			continue
		}
		last, err := read(next.Size - 1)
		if err != nil {
			return 0, 0, err
		}
		if last.Head().At != next.Until {
			return 0, 0, failed(verifyHint, "%s in the archive was altered: the period ends at %s, not at %s",
				archive.ManifestName(next.Number), last.Head().At, next.Until)
		}
	}

	if p.Number > 0 {
		return min(p.First, d.Size), min(p.Size, d.Size), nil
	}
	return d.Size, size, nil
}
