package server

import (
	"bytes"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
)

var errNoRoute = broker.Refusef(broker.Missing, "see pim-ssh --help", "no such route")

// checkedRoute checks method, query and size, the same way for every route, before its handler runs.
type checkedRoute struct {
	server *Server
	route  api.Route
	handle handler
}

// ServeHTTP answers one request.
func (g checkedRoute) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := g.check(r); err != nil {
		answerError(w, err)
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, g.route.MaxBody)
	answer, err := g.handle(w, r)
	switch {
	case err != nil:
		g.server.logFailure(r, err)
		answerError(w, err)
	case answer != nil:
		g.server.logFailure(r, answerWith(w, http.StatusOK, answer))
	}
}

func (g checkedRoute) check(r *http.Request) error {
	if g.handle == nil || g.route.Who == api.Nobody || r.Method != g.route.Method() {
		return errNoRoute
	}
	if r.ContentLength > g.route.MaxBody || (g.route.MaxBody == 0 && r.ContentLength != 0) {
		return broker.Refusef(broker.Invalid, "", "the body of %s is larger than %d bytes", g.route.Pattern, g.route.MaxBody)
	}
	return g.checkQuery(r.URL.RawQuery)
}

// checkQuery accepts only the parameters that the route names, without escapes.
func (g checkedRoute) checkQuery(raw string) error {
	values, err := url.ParseQuery(raw)
	if err != nil || strings.ContainsAny(raw, "%+") {
		return broker.Refusef(broker.Invalid, "", "the query string is malformed or contains escapes")
	}
	for name, given := range values {
		if !slices.Contains(g.route.Query, name) || len(given) > g.maxValues() {
			return broker.Refusef(broker.Invalid, "", "%s has an unknown or repeated query parameter", g.route.Path())
		}
	}
	return nil
}

// maxValues returns how many times the same query parameter may appear in a URL of this route.
func (g checkedRoute) maxValues() int {
	if g.route.Pattern == "GET /v1/host-states" {
		return api.MaxNamedHosts
	}
	return 1
}

func answerError(w http.ResponseWriter, err error) {
	status, problem := api.ProblemOf(err)
	_ = answerWith(w, status, problem) // an error means that the connection is closed
}

func answerWith(w http.ResponseWriter, status int, body any) error {
	var encoded bytes.Buffer
	if err := json.MarshalWrite(&encoded, body, json.Deterministic(true)); err != nil {
		w.WriteHeader(http.StatusInternalServerError)
		return fmt.Errorf("cannot encode the response: %w", err)
	}
	encoded.WriteByte('\n')
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, err := w.Write(encoded.Bytes())
	return err
}
