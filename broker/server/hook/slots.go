package hook

import (
	"pim-ssh/broker"
	"pim-ssh/broker/lib/inflight"
	"pim-ssh/broker/rules/fsm"
)

// Limits on concurrent hook calls: in total, per user and per URL. They stop one user or one hanging hook from taking
// every slot.
const (
	hooksAtOnce    = 64
	hooksPerPerson = 4
	hooksPerURL    = 16
)

// slots counts the hook calls in progress. The zero value is ready to use.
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

// Used returns how close the concurrent hook calls are to a limit, from 0 to 1. There is a total limit and a limit per
// hook, and Used reports the fullest.
func (h *Caller) Used() float64 {
	return max(float64(h.slots.byURL.Total())/hooksAtOnce, float64(h.slots.byURL.Busiest())/hooksPerURL)
}
