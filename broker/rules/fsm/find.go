package fsm

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
)

var startOfStem = text.LazyRegexp(`^[a-z2-7]{1,26}$`)

// FindRequest returns the request whose ID starts with a prefix such as "r-7k2", "g-7k2" or "7k2". It returns a Missing
// error if no request matches, and a Conflict error if several do.
func (s *State) FindRequest(prefix string) (Request, error) {
	return s.findPrefix("request", prefix, func(*Request) bool { return true })
}

// FindGrant is like FindRequest, but considers only the requests that were granted.
func (s *State) FindGrant(prefix string) (Request, error) {
	return s.findPrefix("grant", prefix, func(r *Request) bool { return r.Grant != nil })
}

func (s *State) findPrefix(what, prefix string, wanted func(*Request) bool) (Request, error) {
	start := strings.TrimPrefix(strings.TrimPrefix(prefix, "r-"), "g-")
	if !startOfStem().MatchString(start) {
		return Request{}, broker.Refuse(broker.Invalid, "id-unreadable", what, fmt.Sprintf("%.40q", prefix))
	}
	if r := s.requests[broker.Stem(start)]; r != nil && wanted(r) {
		return *r, nil
	}

	var found []broker.Stem
	for stem, r := range s.requests {
		if strings.HasPrefix(string(stem), start) && wanted(r) {
			found = append(found, stem)
		}
	}

	switch len(found) {
	case 0:
		return Request{}, broker.Refuse(broker.Missing, "id-missing", what, prefix)
	case 1:
		return *s.requests[found[0]], nil
	}
	slices.Sort(found)
	return Request{}, broker.Refuse(broker.Conflict, "id-ambiguous", what, prefix, found[0], found[1])
}
