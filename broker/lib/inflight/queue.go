package inflight

import (
	"slices"
	"sync"
)

// Share limits how many of a Queue's slots the callers with the same key may hold at once.
type Share[K comparable] struct {
	Key   K
	Limit int
}

// Queue is a set of slots that callers wait for. It is safe for concurrent use.
type Queue[K comparable] struct {
	All chan struct{} // holds one value for each slot that is taken, so its capacity is the number of slots

	mu    sync.Mutex // guards byKey and the counts in it
	byKey map[K]*keySlots
}

type keySlots struct {
	slots   chan struct{}
	callers int // number of callers that hold a slot or wait for one
}

// Take waits for a slot under the limit of each given key, and then for a slot under the total limit (q.All). The total
// comes last so that a caller whose key is at its limit holds no shared slot while it waits, and so delays no other
// key.
//
// The wait callback does the waiting. It must either take the slot by sending a value to the channel, or give up and
// return an error. The caller must call release exactly once, even after an error.
func (q *Queue[K]) Take(shares []Share[K], wait func(slots chan<- struct{}) error) (release func(), err error) {
	var held []chan struct{}
	release = func() {
		for _, slots := range slices.Backward(held) {
			<-slots
		}
		q.leave(shares)
	}
	for _, slots := range append(q.join(shares), q.All) {
		if err := wait(slots); err != nil {
			return release, err
		}
		held = append(held, slots)
	}
	return release, nil
}

// join registers a caller with each of the given keys. It returns the channels that serve as those keys' semaphores,
// creating them if necessary.
func (q *Queue[K]) join(shares []Share[K]) (slots []chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byKey == nil {
		q.byKey = map[K]*keySlots{}
	}
	for _, share := range shares {
		own := q.byKey[share.Key]
		if own == nil {
			own = &keySlots{slots: make(chan struct{}, share.Limit)}
			q.byKey[share.Key] = own
		}
		own.callers++
		slots = append(slots, own.slots)
	}
	return slots
}

func (q *Queue[K]) leave(shares []Share[K]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, share := range shares {
		own := q.byKey[share.Key]
		own.callers--
		if own.callers == 0 {
			delete(q.byKey, share.Key)
		}
	}
}

// Keys returns the number of distinct keys whose callers are holding or waiting for a slot.
func (q *Queue[K]) Keys() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.byKey)
}
