package recordingstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Cluster combines this broker's store with those of the other brokers. It is safe for concurrent use.
type Cluster struct {
	Name   statement.BrokerName
	Store  *Store
	Peers  *api.Peers
	Others func() map[statement.BrokerName]policy.Broker // returns all brokers except this one

	// Put copies each chunk to one other broker. This is the index of the broker that accepted the last copy, which Put
	// tries first next time.
	second atomic.Int64

	mu     sync.Mutex // guards the map below
	behind map[statement.BrokerName]int64
}

// peerTimeout limits each call to another broker that is made while a client is waiting for our response.
const peerTimeout = 2500 * time.Millisecond

// Put stores a chunk on this broker and on one other, if there is one. The remaining brokers copy it later, in Repair.
func (c *Cluster) Put(ctx context.Context, piece Verified) error {
	others := c.Others()
	if err := c.Store.Put(piece); err != nil || len(others) == 0 {
		return err
	}

	names := lists.SortedKeys(others)
	first := int(c.second.Load())
	var failed error
	for i := range names {
		at := (first + i) % len(names)
		limited, cancel := context.WithTimeout(ctx, peerTimeout)
		err := c.Peers.PutChunk(limited, others[names[at]], piece.json)
		cancel()
		if err == nil {
			c.second.Store(int64(at))
			return nil
		}
		failed = fmt.Errorf("%s: %w", names[at], err)
	}
	return broker.Refusef(broker.Unavailable, "ask an operator to find the cause with: pim-ssh cluster status",
		"the recording chunk could not be stored on a second broker: %v", failed)
}

// Recordings returns one page of the recordings that any broker has.
func (c *Cluster) Recordings(ctx context.Context, q api.RecordingQuery) (api.Recordings, error) {
	pages, unanswered, err := c.askAll(ctx, func() (api.Recordings, error) { return c.Store.Recordings(q) },
		func(ctx context.Context, to policy.Broker) (api.Recordings, error) {
			return c.Peers.Recordings(ctx, to, q)
		})

	var lists []list[api.Recording]
	for _, page := range pages {
		valid := slices.DeleteFunc(page.Recordings, func(r api.Recording) bool {
			_, err := api.ParseRecording(r.String())
			return err != nil || r.Compare(q.After) <= 0
		})
		lists = append(lists, list[api.Recording]{valid, page.More})
	}
	all := merge(lists, api.Recording.Compare)
	return api.Recordings{Recordings: all.items, More: all.more, Unanswered: unanswered}, err
}

// Chunks returns one page of a recording's chunks from all brokers, and stores those that this broker lacks.
func (c *Cluster) Chunks(ctx context.Context, r api.Recording, after api.ChunkKey) (api.ChunkPage, error) {
	pages, unanswered, err := c.askAll(ctx, func() (api.ChunkPage, error) { return c.Store.Chunks(r, after) },
		func(ctx context.Context, to policy.Broker) (api.ChunkPage, error) {
			return c.Peers.Chunks(ctx, to, r, after)
		})

	var lists []list[api.StoredChunk]
	for _, page := range pages {
		// Discard any chunk whose contents do not match the hash in its key. The merge below keeps one chunk per key,
		// so a forged chunk could otherwise replace the genuine one.
		valid := slices.DeleteFunc(page.Pieces, func(p api.StoredChunk) bool {
			data, err := p.Piece.Encode()
			return err != nil || statement.HashOf(data) != p.Key.Sum || p.Key.Compare(after) <= 0
		})
		lists = append(lists, list[api.StoredChunk]{valid, page.More})
	}

	all := merge(lists, func(a, b api.StoredChunk) int { return a.Key.Compare(b.Key) })
	if err := c.Store.putCopies(r, all.items); err != nil {
		c.Store.config.Log.Warn("cannot store recording chunks copied from other brokers", "recording", r, "error", err)
	}
	return api.ChunkPage{Pieces: all.items, More: all.more, Unanswered: unanswered}, err
}

// askAll runs a query on all brokers, calling here() for this broker and there() for each other one. It returns a page
// of results from each broker that answered, and the names of those that did not. It fails if none answered.
func (c *Cluster) askAll[P api.Recordings | api.ChunkPage](ctx context.Context, here func() (P, error),
	there func(context.Context, policy.Broker) (P, error)) (pages []P, unanswered []statement.BrokerName, err error) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()

	var mu sync.Mutex // guards the results
	var asking sync.WaitGroup
	ask := func(name statement.BrokerName, get func() (P, error)) {
		page, failed := get()
		mu.Lock()
		defer mu.Unlock()
		if failed != nil {
			unanswered = append(unanswered, name)
			err = errors.Join(err, failed)
		} else {
			pages = append(pages, page)
		}
	}

	for name, to := range c.Others() {
		asking.Go(func() { ask(name, func() (P, error) { return there(ctx, to) }) })
	}
	ask(c.Name, here)
	asking.Wait()

	if len(pages) == 0 {
		return nil, nil, broker.Refusef(broker.Unavailable, "ask an operator to check the brokers' journals for the cause",
			"none of the brokers could read its recordings: %v", err)
	}
	slices.Sort(unanswered)
	return pages, unanswered, nil
}

// list holds a sorted list that may have been truncated.
type list[T any] struct {
	items []T
	more  bool
}

// merge returns the sorted union of lists. If a list was truncated, the result ends at that list's last item, so that
// it has no gaps. For example, a truncated [1 3] and a complete [2 5] give [1 2 3], because the first list might
// continue with 4.
func merge[T any](lists []list[T], compare func(a, b T) int) (all list[T]) {
	for _, l := range lists {
		all.items = append(all.items, l.items...)
	}
	slices.SortStableFunc(all.items, compare)
	all.items = slices.CompactFunc(all.items, func(a, b T) bool { return compare(a, b) == 0 })
	for _, l := range lists {
		if l.more && len(l.items) > 0 {
			last := slices.MaxFunc(l.items, compare)
			all = list[T]{slices.DeleteFunc(all.items, func(item T) bool { return compare(item, last) > 0 }), true}
		}
	}
	return all
}
