package reader

import (
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// The limits of an eventCache. Events beyond them are fetched and decoded each time.
const (
	maxCachedEvents = 100_000
	maxCachedBytes  = 256 << 20
)

// eventCache caches decoded events, because answering a query reads the same events several times. A nil eventCache
// caches nothing.
type eventCache struct {
	events     map[uint64]event.Event
	bytes      int
	unverified chan statement.Proof
}

// UseCache makes queries faster at the cost of memory. The Selection then caches the events that it reads, and verifies
// their signatures in a background goroutine. Call stop to end that goroutine when the Selection is no longer needed.
func (s *Selection) UseCache() (stop func()) {
	unverified := make(chan statement.Proof, maxCachedEvents)
	s.cache = &eventCache{events: map[uint64]event.Event{}, unverified: unverified}
	done := make(chan struct{})
	go func() {
		for {
			select {
			case proof := <-unverified:
				_, _ = statement.Open(proof) // only to fill the signature cache; errors show when the proof is opened again
			case <-done:
				return
			}
		}
	}()
	return func() { close(done) }
}

func (c *eventCache) get(index uint64) event.Event {
	if c == nil {
		return nil
	}
	return c.events[index]
}

func (c *eventCache) put(index uint64, e event.Event, size int) {
	if c == nil || len(c.events) >= maxCachedEvents || c.bytes >= maxCachedBytes {
		return
	}
	c.events[index] = e
	c.bytes += size
	// Queue the signature to be checked in the background. Skip enrolments, because a query never needs to verify most
	// of them.
	if proof, isSigned := event.ProofOf(e); isSigned && !event.ChangesEnrolment(e) {
		c.unverified <- proof
	}
}
