package server

import (
	"context"
	"crypto/subtle"
	"net/http"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/hostsearch"
	"pim-ssh/broker/statement"
)

// login answers GET /v1/login/{hash}/{host} with a grant's status on a host. The call is not signed. Instead, the
// caller must know the full hash of the access request, which acts as a password. With a wrong hash, the response has
// only the current policy revision.
func (s *Server) login(_ http.ResponseWriter, r *http.Request) (any, error) {
	hash, err := statement.ParseHash(r.PathValue("hash"))
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "", "%w", err)
	}

	name := statement.HostName(r.PathValue("host"))
	var answer api.Login
	var doc *policy.Document
	var host fsm.EnrolledHost
	var role statement.RoleName
	var signIn *policy.SignIn
	var fleet hostsearch.Fleet
	err = s.cluster.ReadLinearizable(r.Context(), func(state *fsm.State) {
		answer.Policy = state.Chain().Ref()
		if api.IsPrivate(state.Chain()) {
			answer.Policy.Hash = statement.Hash{}
		}
		doc = state.Chain().Current()
		found, _ := state.Request(broker.StemOf(hash).Request())
		if found.Grant == nil || subtle.ConstantTimeCompare(found.Grant.Request[:], hash[:]) != 1 ||
			!state.GrantNames(found.Grant, name) {
			return
		}
		host, _ = state.Host(name)
		answer.Phase = found.Grant.Phase(s.now())
		answer.Token = host.Token
		role = found.Grant.Role
		if host.Rekeyed != nil {
			answer.HostKeys = api.HashOfKeys(host.HostKeys)
		}
		signIn = found.Grant.SignIn
		answer.Restored = found.Grant.Asked <= state.Epoch().Begun
		fleet = hostsearch.FleetOf(state)
	})

	if answer.Phase != "" {
		answer.Hosts = fleet.Version()
	}
	if err == nil && answer.Phase == broker.PhaseActive && !answer.Token.IsZero() {
		answer.Refusal = s.loginRefusal(r.Context(), doc, host, role, signIn)
	}
	return answer, err
}

// loginGatherTimeout is how long login waits for the broker that serves the host. It is short because the user's ssh is
// waiting too.
const loginGatherTimeout = 200 * time.Millisecond

// loginRefusal predicts why a host would refuse a login with a role, leaving out details that requesters may not see.
// It reports a host as unreachable only if all brokers responded, because the host might be connected to one that did
// not.
func (s *Server) loginRefusal(ctx context.Context, doc *policy.Document, host fsm.EnrolledHost,
	role statement.RoleName, signIn *policy.SignIn) api.HostRefusal {
	ctx, cancel := context.WithTimeout(ctx, loginGatherTimeout)
	defer cancel()
	heard := s.gather(ctx, doc, []*fsm.EnrolledHost{&host}, true)
	view, known := heard.view(&host)
	if !known || (view.Silent && len(heard.unanswered) > 0) {
		return api.HostRefusal{}
	}

	var lacksKeys api.HostRefusal
	for _, f := range view.State.Findings {
		if (signIn != nil && signIn.Issuer == f.Issuer) || doc.Exposure(role)[f.Issuer].Approves {
			lacksKeys = api.HostRefusal{Host: host.Name, What: f.What, Next: f.Next}
		}
	}

	view.State.Findings = lists.Keep(view.State.Findings,
		func(c hoststate.Finding) bool { return slices.Contains(c.Refuses, "logins") })
	var unready api.Unready
	addUnready(&unready, host.Name, view.State, role)
	if len(unready.Refusing) == 0 {
		return lacksKeys
	}

	refusal := unready.Refusing[0]
	if lacksKeys.What != "" { // the host has two problems; report both, because both must be fixed
		refusal.What = lacksKeys.What + "; also, " + refusal.What
		refusal.Next = lacksKeys.Next + "; then " + refusal.Next
	}
	return refusal
}
