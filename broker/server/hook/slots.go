package hook

import (
	"pim-ssh/broker"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/inflight"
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
	byPerson inflight.Counter[fsm.Holder]
	byURL    inflight.Counter[string]
}

// take counts one more call, or refuses it. The caller calls release when the call is over.
func (s *slots) take(person fsm.Holder, url string) (release func(), err error) {
	if releasePerson, ok := s.byPerson.Take(person, inflight.Limits{Total: hooksAtOnce, PerKey: hooksPerPerson}); ok {
		if releaseURL, ok := s.byURL.Take(url, inflight.Limits{Total: hooksAtOnce, PerKey: hooksPerURL}); ok {
			return func() { releaseURL(); releasePerson() }, nil
		}
		releasePerson()
	}
	return nil, broker.Refusef(broker.Unavailable, "try again in a moment",
		"too many hook calls are in progress")
}

// Used returns how much of the limit of calls is used, in all or by the busiest hook, from 0 to 1.
func (h *Caller) Used() float64 {
	return max(float64(h.slots.byURL.Total())/hooksAtOnce, float64(h.slots.byURL.Busiest())/hooksPerURL)
}
