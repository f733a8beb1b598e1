package server

import (
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/fsm"
)

// How many hooks are asked at once: in all, for one person, and at one address. So neither one person nor one hook that
// hangs takes every slot.
const (
	hooksAtOnce    = 64
	hooksPerPerson = 4
	hooksPerURL    = 16
)

// slots counts the calls of hooks that are under way. The zero value has none.
type slots struct {
	mu       sync.Mutex // guards total, byPerson and byURL
	total    int
	byPerson map[fsm.Holder]int
	byURL    map[string]int
}

// take counts one more call, or refuses it. The caller calls release when the call is over.
func (s *slots) take(person fsm.Holder, url string) (release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.total >= hooksAtOnce || s.byPerson[person] >= hooksPerPerson || s.byURL[url] >= hooksPerURL {
		return nil, broker.Refusef(broker.Unavailable, "try again in a moment",
			"too many hook calls are in progress")
	}
	if s.byPerson == nil {
		s.byPerson, s.byURL = map[fsm.Holder]int{}, map[string]int{}
	}
	s.total++
	s.byPerson[person]++
	s.byURL[url]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.total--
		countDown(s.byPerson, person)
		countDown(s.byURL, url)
	}, nil
}

func countDown[K comparable](counts map[K]int, key K) {
	if counts[key]--; counts[key] == 0 {
		delete(counts, key)
	}
}

// used returns how much of the limit of calls is used, in all or by the busiest hook, from 0 to 1.
func (h *hookCaller) used() float64 {
	h.slots.mu.Lock()
	defer h.slots.mu.Unlock()
	used := float64(h.slots.total) / hooksAtOnce
	for _, calls := range h.slots.byURL {
		used = max(used, float64(calls)/hooksPerURL)
	}
	return used
}
