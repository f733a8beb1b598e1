package main

import (
	"context"
	"iter"
	"os"
	"slices"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/server"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/server/notify"
	"pim-ssh/broker/server/publish"
)

// tileTimeout is how long another broker may take to send a tile, one of the files of the audit log's Merkle tree. It
// is short because a host's request may be waiting for the tile.
const tileTimeout = 2 * time.Second

// readers implements cluster.Readers for the components that must finish with events before they are dropped.
type readers struct {
	publisher *publish.Publisher
	history   history.Runner
	notifier  *notify.Notifier
}

// Needs returns an error if a notification destination or SIEM export still needs any of the first size events.
func (r readers) Needs(size uint64) error { return r.notifier.Needs(size) }

// Release is called before the events with indexes below size are deleted. It makes two components save to disk what
// they have computed from those events: the publisher of the audit log, and the history (alerts and search index).
func (r readers) Release(ctx context.Context, size uint64) error {
	if err := r.publisher.Release(ctx, size); err != nil {
		return err
	}
	return r.history.Release(ctx, size)
}

// Bytes estimates how much Release will write. That is the size of the history file, which Release rewrites.
func (r readers) Bytes() int64 {
	info, err := os.Stat(r.history.File)
	if err != nil {
		return 0
	}
	return info.Size()
}

// others returns the other members. The leader comes first, because it is known to run.
func (m *member) others() (all []policy.Broker) {
	listed := m.listed()
	leader := m.node.Load().Leader()
	for _, name := range lists.SortedKeys(listed) {
		switch {
		case name == m.name || !slices.ContainsFunc(m.Seats(), func(s server.Seat) bool { return s.Name == name }):
		case name == leader:
			all = slices.Insert(all, 0, listed[name])
		default:
			all = append(all, listed[name])
		}
	}
	return all
}

// othersTiles asks each other broker in turn for a tile, one of the files of the audit log's Merkle tree, and yields
// every copy that it receives.
func (m *member) othersTiles(path string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, other := range m.others() {
			ctx, cancel := context.WithTimeout(context.Background(), tileTimeout)
			data, err := m.calls.Tile(ctx, other, path)
			cancel()
			if err == nil && !yield(data) {
				return
			}
		}
	}
}

// othersHistories asks each other broker in turn for the data that package history has derived from the audit log, such
// as the state of the alert rules. It yields each response.
func (m *member) othersHistories(ctx context.Context, first uint64) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for _, other := range m.others() {
			if !yield(m.calls.History(ctx, other, first)) {
				return
			}
		}
	}
}
