package server

import (
	"cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/fsm"
)

// requestFilter returns the filter that the query parameter "only" selects.
func (a personRead) requestFilter() (func(fsm.Request) bool, error) {
	switch only := a.request.URL.Query().Get("only"); only {
	case "":
		return func(fsm.Request) bool { return true }, nil
	case api.OnlyOwn: // match the SSO subject too, so that a renamed user still sees their requests
		return func(r fsm.Request) bool {
			return r.Body.Person == a.signer.Person || a.signer.SignIn.SameSubject(r.Requester().SignIn)
		}, nil
	case api.OnlyUnreviewed:
		return func(r fsm.Request) bool { return r.Grant != nil && a.state.MayReview(a.doc, r.Grant.ID, a.signer) }, nil
	default:
		return nil, broker.Refusef(broker.Invalid, "", "invalid only=%.20q: expected %s or %s", only, api.OnlyOwn, api.OnlyUnreviewed)
	}
}

// filteredRequests answers GET /v1/requests.
func filteredRequests(a personRead) ([]fsm.Request, error) {
	all, err := a.includesEnded()
	isWanted, invalid := a.requestFilter()
	if err := cmp.Or(err, invalid); err != nil {
		return nil, err
	}

	isRelated := map[broker.Stem]bool{}
	if id := a.request.URL.Query().Get("related"); id != "" {
		stem, err := broker.ParseStem(string(broker.RequestID(id).Stem()))
		if err != nil {
			return nil, broker.Refusef(broker.Invalid, "", "invalid related=%.40q: expected the whole ID of a request", id)
		}
		for _, related := range broker.Related(stem, a.state.Extends()) {
			isRelated[related] = true
		}
	}

	return a.concerning(func(r fsm.Request) bool {
		if len(isRelated) > 0 && !isRelated[r.ID.Stem()] {
			return false
		}
		return (all || r.StateAt(a.now) == broker.StatePending) && isWanted(r)
	}), nil
}

// filteredGrants answers GET /v1/grants.
func filteredGrants(a personRead) (any, error) {
	all, err := a.includesEnded()
	isWanted, invalid := a.requestFilter()
	if err := cmp.Or(err, invalid); err != nil {
		return nil, err
	}
	answer := api.Grants{}
	for _, r := range a.concerning(func(r fsm.Request) bool { return r.Grant != nil && (all || live(*r.Grant, a.now)) && isWanted(r) }) {
		answer.Grants = append(answer.Grants, a.grantView(r))
	}
	return answer, nil
}
