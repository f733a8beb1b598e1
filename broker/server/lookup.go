package server

import (
	"cmp"
	"encoding/base64"
	"math"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// eventsFor answers GET /v1/events-for.
func (s *Server) eventsFor(_ http.ResponseWriter, r *http.Request) (any, error) {
	query := r.URL.Query()
	person, err := base64.RawURLEncoding.DecodeString(query.Get("person"))
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "", "the parameter person must be base64url without padding")
	}

	read := func(name string) uint64 {
		n, _, failed := number(r, name)
		err = cmp.Or(err, failed)
		return min(n, math.MaxInt64)
	}
	l := summary.Lookup{First: read("first"), End: read("end"), Keys: query.Get("keys") == "true",
		Hosts: query.Get("hosts") == "true",
		Since: statement.Time(read("since")), Until: statement.Time(read("until")),
		Person: statement.Person(person), Host: statement.HostName(query.Get("host")),
		Role: statement.RoleName(query.Get("role")), ID: query.Get("id")}
	from := read("from")

	if err = cmp.Or(err, s.openHistory(r, operatorOrAuditor)); err != nil {
		return nil, err
	}
	return api.Indexes{Indexes: s.history.EventsFor(l, from, indexesPerPage), First: s.cluster.First()}, nil
}

// revocation answers GET /v1/revocations/{id} with the reason for a revocation. It reads the history, because the state
// keeps only who revoked the grant.
func (s *Server) revocation(_ http.ResponseWriter, r *http.Request) (any, error) {
	id := broker.GrantID(r.PathValue("id"))
	if err := s.openHistory(r, func(a personRead) error { return a.checkSeesActivity(id) }); err != nil {
		return nil, err
	}
	revoked, err := s.history.Revocation(id)
	if revoked == nil || err != nil {
		return api.Revocation{}, err
	}
	return api.Revocation{Why: summary.Reason(revoked)}, nil
}
