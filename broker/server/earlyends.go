package server

import (
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// earlyEnds answers GET /v1/early-ends, which lists grants that ended before they expired. If the requested grant does
// not exist or the caller may not see it, the response is empty instead of an error.
func (s *Server) earlyEnds(a personRead) (any, error) {
	var answer api.EarlyEnds
	if query := a.request.URL.Query(); query.Has("grant") {
		stem, err := broker.ParseStem(strings.TrimPrefix(query.Get("grant"), "g-"))
		if err != nil {
			return nil, broker.Refusef(broker.Invalid, "", "the parameter grant must be the full ID of a grant")
		}
		r, held := a.state.Request(stem.Request())
		if !held || !a.concerns(r) {
			return answer, nil
		}
		ends := a.state.EarlyEndOf(r, a.now)
		return afterUnlock(func() (any, error) {
			for end := range ends {
				view := s.earlyEndView(a.now, end, len(end.Unconfirmed))
				view.EndedOn = r.EndedOn.All()
				answer.Ends = append(answer.Ends, view)
			}
			return answer, nil
		}), nil
	}

	ends := a.state.UnconfirmedEnds(a.now, func(r *fsm.Request) bool { return a.concerns(*r) })
	return afterUnlock(func() (any, error) {
		for end := range ends {
			answer.Ends = append(answer.Ends, s.earlyEndView(a.now, end, api.MaxListedHosts))
		}
		slices.Reverse(answer.Ends)
		return answer, nil
	}), nil
}

// earlyEndView describes a grant that ended early. It lists the hosts that have not confirmed the end, up to the given
// limit.
func (s *Server) earlyEndView(now statement.Time, end fsm.EarlyEnd, limit int) api.EarlyEnd {
	g := end.Grant
	view := api.EarlyEnd{Grant: g.ID, Person: g.Person, Role: g.Role, Phase: g.Phase(now), State: api.EndUnconfirmed,
		Until: end.Until, Hosts: end.Confirmed + len(end.Unconfirmed), Confirmed: end.Confirmed}
	switch {
	case len(end.Unconfirmed) == 0:
		view.State = api.EndConfirmed
	case now >= end.Until:
		view.State = api.EndExpired
	}

	for _, host := range end.Unconfirmed[:min(limit, len(end.Unconfirmed))] {
		if host.Listing == fsm.HostEnrolled { // if the host is no longer enrolled, another machine may be using its name
			host.SeenAt = max(host.SeenAt, s.lastSeen.of(host.Name))
		}
		view.Unconfirmed = append(view.Unconfirmed,
			api.UnconfirmedHost{Host: host.Name, Listing: string(host.Listing), LastSeen: host.SeenAt})
	}
	return view
}
