package server

import (
	"net/http"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// concerns reports whether the caller may see a request and its grant.
func (a personRead) concerns(r fsm.Request) bool {
	if a.byPasskey {
		return fsm.MaySeeByPasskey(a.doc, &r, a.person)
	}
	return fsm.MaySee(a.doc, &r, a.signer)
}

// concerning returns the requests that the caller may see and that pass the filter, newest first.
func (a personRead) concerning(keep func(fsm.Request) bool) []fsm.Request {
	return newestFirst(a.state.RequestsWhere(func(r *fsm.Request) bool { return keep(*r) && a.concerns(*r) }))
}

func newestFirst(found []fsm.Request) []fsm.Request {
	slices.Reverse(found)
	return found
}

// includesEnded reports whether the caller asks for ended requests too.
func (a personRead) includesEnded() (bool, error) {
	switch value := a.request.URL.Query().Get("all"); value {
	case "", "false":
		return false, nil
	case "true":
		return true, nil
	default:
		return false, broker.Refusef(broker.Invalid, "", "invalid all=%.20q: expected true or false", value)
	}
}

// find returns the one visible request whose ID starts with the ID in the URL path. A request that the caller may not
// see is reported as missing, so that its existence is not revealed.
func (a personRead) find(what string, find func(string) (fsm.Request, error), grant bool) (fsm.Request, error) {
	typed := a.request.PathValue("id")
	missing := broker.Refusef(broker.Missing, "pim-ssh status", "no such %s: %.40s", what, typed)
	r, err := find(typed)
	switch {
	case err == nil && !a.concerns(r):
		return fsm.Request{}, missing
	case err == nil:
		return r, nil
	case broker.KindOf(err) != broker.Conflict:
		return fsm.Request{}, err
	}

	// Several requests have IDs with this prefix. Search again among those that the caller may see, where the prefix
	// may be unique.
	stem := strings.TrimPrefix(strings.TrimPrefix(typed, "r-"), "g-")
	found := a.concerning(func(r fsm.Request) bool {
		return strings.HasPrefix(string(r.ID.Stem()), stem) && (!grant || r.Grant != nil)
	})
	switch len(found) {
	case 0:
		return fsm.Request{}, missing
	case 1:
		return found[0], nil
	default:
		return fsm.Request{}, broker.Refusef(broker.Conflict, "type more characters of the ID", "%s %.40s is ambiguous: it "+
			"matches %s and %s", what,
			typed, found[0].ID, found[1].ID)
	}
}

func inbox(a personRead) ([]fsm.Request, error) {
	return newestFirst(a.state.Inbox(a.signer, a.now)), nil
}

// requests returns a handler that lists the requests selected by find(). It adds details from the audit log after
// releasing the state's lock.
func (s *Server) requests(find func(personRead) ([]fsm.Request, error)) handler {
	return func(_ http.ResponseWriter, r *http.Request) (any, error) {
		var found []fsm.Request
		answer := api.Requests{}
		err := s.readAsCaller(r, func(a personRead) error {
			var err error
			if found, err = find(a); err != nil {
				return err
			}
			for _, one := range found {
				answer.Requests = append(answer.Requests, a.requestView(one))
			}
			return nil
		})
		if err != nil {
			return nil, err
		}

		// Bring the audit log's index up to date. If that fails, the newest requests are merely shown with fewer
		// details.
		_ = s.updateHistory(r.Context())
		for i, one := range found {
			s.addHistory(&answer.Requests[i], one)
		}
		return answer, nil
	}
}

// request answers with one request.
func (s *Server) request(w http.ResponseWriter, r *http.Request) (any, error) {
	one := s.requests(func(a personRead) ([]fsm.Request, error) {
		found, err := a.find("request", a.state.FindRequest, false)
		return []fsm.Request{found}, err
	})
	answer, err := one(w, r)
	if err != nil {
		return nil, err
	}
	return answer.(api.Requests).Requests[0], nil
}

func reviews(a personRead) (any, error) {
	open := slices.DeleteFunc(a.state.Reviews(), func(r broker.Review) bool {
		return !a.doc.Auditor(a.person) && !a.state.MayReview(a.doc, r.Grant, a.signer)
	})
	return api.Reviews{Reviews: open}, nil
}

func renewals(a personRead) (any, error) {
	open := slices.DeleteFunc(a.state.Renewals(), func(r broker.Renewal) bool {
		return !a.doc.Steward(a.person) && !a.signer.Owns(fsm.Signer{Person: r.Person})
	})
	return api.Renewals{Renewals: open}, nil
}

func (a personRead) requestView(r fsm.Request) api.RequestView {
	view := api.RequestView{
		ID: r.ID, Role: r.Body.Role, Scope: r.Body.Hosts, Labels: r.Body.Labels,
		Person: r.Body.Person, State: r.StateAt(a.now),
		Reason: r.Body.Reason,
		Ticket: r.Body.Ticket, Duration: r.Body.Duration, FiledAt: r.FiledAt, ExpiresAt: r.Deadline(),
		Decisions: decisions(r.Dossier), Dossier: r.Dossier, MoreApprovals: r.ExtraApprovals,
		Budget: a.budget(r.Requester(), r.Body.Role),
	}
	if view.State == broker.StatePending {
		view.Needs = a.state.Needs(r.ID, a.now)
		view.ApproversBlocked = slices.ContainsFunc(view.Needs, a.isBlocked)
	}
	if r.Grant != nil {
		view.Grant = &r.Grant.ID
	}
	return view
}

// budget returns how much of a role's time budget a user has used, or nil if the role has none.
func (a personRead) budget(who fsm.Signer, name statement.RoleName) *api.BudgetView {
	b := a.doc.Roles[name].Budget
	if b == (policy.Budget{}) {
		return nil
	}
	return &api.BudgetView{Time: b.Time, Per: b.Per, Used: a.state.Used(who, name, b.Per, a.now)}
}

// decisions decodes the approvals and denials in a grant proof for display. It does not verify their signatures, which
// were verified on submission. Repeating that for every API call would hold up the cluster.
func decisions(d broker.Dossier) []api.DecisionView {
	var views []api.DecisionView
	for _, proof := range d.Decisions {
		decision := summary.Body[statement.Decision](proof)
		views = append(views, api.DecisionView{Person: decision.Person, Verdict: decision.Verdict,
			Reason: decision.Reason, At: decision.Created})
	}
	return views
}

// live reports whether a grant is waiting or active.
func live(g broker.Grant, now statement.Time) bool {
	phase := g.Phase(now)
	return phase == broker.PhaseWaiting || phase == broker.PhaseActive
}

func (a personRead) grantView(r fsm.Request) api.GrantView {
	g := r.Grant
	view := api.GrantView{
		ID: g.ID, Request: r.ID, Person: g.Person, Role: g.Role, Hosts: g.Hosts, Accounts: g.Logins(), From: g.From,
		Until: g.Until, Labels: g.Labels,
		Phase: g.Phase(a.now), EndedBy: r.EndedBy, Dossier: r.Dossier, Groups: g.Groups, EndedOn: r.EndedOn.All(),
	}
	return view
}

// isBlocked reports whether a required approval can no longer be given, because too many of the possible approvers have
// had all their keys blocked.
func (a personRead) isBlocked(need broker.Need) bool {
	works := func(key statement.Key) bool { return a.state.CheckNotBlocked(key) == nil }
	able := 0
	for _, approver := range need.From {
		entry := a.doc.People[approver]
		if able < need.Count && slices.ContainsFunc(slices.Concat(entry.Keys, entry.Passkeys), works) {
			able++
		}
	}
	return len(need.Groups) == 0 && able < min(need.Count, len(need.From))
}
