// Package inflight limits how much work is in progress at one time, in total and for each caller, to keep a busy caller
// from starving the others.
//
// A Counter refuses work that is over a limit, and a Queue lets it wait. Neither remembers anything of finished work.
package inflight

import "sync"

// Limits sets how many operations may be in progress at once, in total and for each key (caller). Each operation takes
// one slot. A limit of zero allows no operations.
type Limits struct{ Total, PerKey int }

// Counter counts the slots that are taken. The zero value has none taken. It is safe for concurrent use.
type Counter[K comparable] struct {
	mu    sync.Mutex // guards total and byKey
	total int
	byKey map[K]int
}

// Take takes a slot for a key, unless that would exceed a limit. Calling release again has no effect.
func (c *Counter[K]) Take(key K, limits Limits) (release func(), ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.total >= limits.Total || c.byKey[key] >= limits.PerKey {
		return nil, false
	}
	if c.byKey == nil {
		c.byKey = map[K]int{}
	}
	c.total++
	c.byKey[key]++
	return sync.OnceFunc(func() { c.release(key) }), true
}

func (c *Counter[K]) release(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.total--
	c.byKey[key]--
	if c.byKey[key] == 0 {
		delete(c.byKey, key)
	}
}

// Total returns how many slots are taken.
func (c *Counter[K]) Total() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.total
}

// Busiest returns the number of slots held by the key that currently holds the most.
func (c *Counter[K]) Busiest() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	most := 0
	for _, held := range c.byKey {
		most = max(most, held)
	}
	return most
}
