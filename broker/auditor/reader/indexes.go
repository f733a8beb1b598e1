package reader

import (
	"math"
	"slices"
	"strings"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/summary"
)

// indexFunc returns one page of the event indexes that a lookup needs, starting at the given index. An empty page marks
// the end.
type indexFunc func(l summary.Lookup, from uint64) ([]uint64, error)

// indexes merges the search results of all brokers that hold a log's events. The only harm that a dishonest broker can
// do is to omit events from its results. So the merged result is complete if at least one broker is honest.
type indexes struct {
	logs   *Logs
	own    Log
	others []Log // the other brokers, except those that have failed to answer
	isUsed bool
	isGone bool // the main broker (own) failed the first lookup, so its index is unavailable
}

func (l *Logs) indexesFor(r Log) *indexes {
	return &indexes{logs: l, own: r, others: slices.DeleteFunc(l.reaching(r.Signed.Size), func(other Log) bool {
		return other.Name == r.Name || other.dropped.Size > r.dropped.Size
	})}
}

// next is an indexFunc that asks all brokers in parallel, and merges their pages. It fails if the main broker (x.own)
// does not answer. Other brokers that do not answer are skipped.
func (x *indexes) next(l summary.Lookup, from uint64) ([]uint64, error) {
	asked := append([]Log{x.own}, x.others...)
	pages := make([][]uint64, len(asked))
	errs := make([]error, len(asked))
	var group sync.WaitGroup
	for i, r := range asked {
		group.Go(func() { pages[i], errs[i] = r.index(l, from) })
	}
	group.Wait()

	// Callers take the kind Missing to mean that the log has no such grant, so a broker must not be able to cause it.
	if broker.KindOf(errs[0]) == broker.Missing {
		errs[0] = broker.Refusef(broker.Unavailable, "", "cannot search the index of %s: %w", x.own.Name, errs[0])
	}
	if errs[0] != nil {
		x.isGone = !x.isUsed
		return nil, errs[0]
	}

	x.others = nil
	x.isUsed = true
	var all []uint64
	// Cut the merged page off at the lowest index at which any broker's page ends. Later results may still be
	// incomplete.
	covered := uint64(math.MaxUint64)
	for i, page := range pages {
		if errs[i] != nil {
			continue
		}
		if i > 0 {
			x.others = append(x.others, asked[i])
		}
		if len(page) > 0 {
			all = append(all, page...)
			covered = min(covered, slices.Max(page))
		}
	}

	if brokers := x.brokers(); len(brokers) < x.logs.majority() {
		x.logs.incomplete(IndexUnconfirmed, x.own.Name, "only the index of %s was available, and it could omit events",
			strings.Join(brokers, " and "))
	}
	return slices.DeleteFunc(lists.SortedSet(all), func(index uint64) bool { return index > covered }), nil
}

// brokers returns the names of the brokers that have answered every lookup so far, or nil before the first lookup.
func (x *indexes) brokers() []string {
	if x == nil || !x.isUsed {
		return nil
	}
	return slices.Sorted(slices.Values(append(names(x.others), x.own.Name)))
}
