package server

import (
	"context"
	"net/netip"

	"pim-ssh/broker/lib/addrlimit"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/ratelimit"
)

// These constants limit how fast refused messages are written to the audit log, if they come from SSO users who are
// blocked or have no rights. The limit works out at about 6 MB of signed messages a day.
const (
	refusalBurst  = 60
	refusalRefill = 1.0 / 60 // refusals per second
)

// allowance names the rate limits that a signed message counts against.
type allowance struct {
	limiter    *ratelimit.Limiter
	sender     ratelimit.Sender
	refusals   ratelimit.Sender // see refusalSender
	poolSource netip.Addr       // the address that an enrolment in a host pool came from; zero for other messages
}

// allowanceOf picks the rate limits for a signed message. For an enrolment in a host pool, it also records the source
// address in the command.
//
// Each signing key normally has its own limit. SSO users and workload identities could evade that by creating new keys,
// so each such identity has one limit for all its keys.
//
// SSO users who have no rights in the policy share a single limit per identity provider. There may be very many of
// them, and their messages will be refused anyway.
func (s *Server) allowanceOf(state *fsm.State, m *submission) allowance {
	doc := state.Chain().Current()
	signer := m.signer
	ends := state.UrgencyOf(m.Command) == fsm.Urgent
	_, isPerson := doc.KeyOrPasskeyOwner(m.key)
	_, isHost := state.HostOf(m.key)

	a := allowance{limiter: &s.unknownKeys, sender: ratelimit.ForKey(m.key), refusals: refusalSender(state, signer)}
	switch {
	case !signer.Listed() && !signer.HasRights(doc) && !state.HasOpenRequests(signer):
		a.limiter = &s.signedIn
		a.sender = ratelimit.Sender("the group of all users from " + signer.SignIn.Issuer + " who have no access in the policy")
	case !signer.Listed() && ends:
		a.limiter = &s.signedInEnds
		a.sender = ratelimit.Sender(signer.Holder())
	case !signer.Listed():
		a.limiter = &s.signedIn
		a.sender = ratelimit.Sender(signer.Holder())
	case isPerson && ends:
		a.limiter = &s.endKeys
	case isPerson || isHost:
		a.limiter = &s.knownKeys
	}

	// Rate-limit enrolments in a host pool by IP address. Limiting by key would not work, because the machine can sign
	// with a new key each time.
	if fsm.EnrolsInPool(m.body) {
		m.Checks.Source = m.source.String()
		a.sender = ratelimit.Sender("the address " + m.Checks.Source)
		a.poolSource = m.source
	}
	return a
}

// takeAllowance counts a signed message against its rate limits. An enrolment in a pool over IPv6 also counts against a
// limit for that address's /64 network.
func (s *Server) takeAllowance(ctx context.Context, a allowance, command fsm.Command) (refund func(), err error) {
	if err := s.refuseUnrecorded(ctx, a.refusals, command); err != nil {
		return nil, err
	}
	weight := ratelimit.Weight(command.Proof.Payload)
	if err := a.limiter.Take(a.sender, s.now(), weight); err != nil {
		return nil, err
	}
	refundSender := func() { a.limiter.Refund(a.sender, weight) }

	prefix, isIPv6 := addrlimit.Network(a.poolSource)
	if !isIPv6 {
		return refundSender, nil
	}
	network := ratelimit.Sender("the network " + prefix.String())
	if err := s.poolNetworks.Take(network, s.now(), weight); err != nil {
		refundSender()
		return nil, err
	}
	return func() { refundSender(); s.poolNetworks.Refund(network, weight) }, nil
}

// refusalSender picks the rate limit that caps how many of this signer's refused messages are written to the audit log.
// The cap applies only to SSO users who are blocked or have no rights. For anyone else it returns "".
//
// Each blocked user has a limit of their own. With a shared limit, others could use it up and so keep that user's
// attempts out of the audit log.
func refusalSender(state *fsm.State, signer fsm.Signer) ratelimit.Sender {
	switch {
	case state.CheckSubjectNotBlocked(signer) != nil:
		return ratelimit.Sender(signer.Holder())
	case !signer.HasRights(state.Chain().Current()):
		return ratelimit.Sender(signer.SignIn.Issuer + " without rights")
	}
	return ""
}

// refuseUnrecorded keeps a flood of refused commands out of the audit log, by refusing them before they reach the
// cluster. It does a dry run to see whether the command would be refused.
//
// If so, it returns the refusal in two cases: the sender has had too many refusals logged, or this kind of refusal is
// never logged. Otherwise it returns nil, and the command goes to the cluster as usual.
func (s *Server) refuseUnrecorded(ctx context.Context, who ratelimit.Sender, command fsm.Command) error {
	if who == "" {
		return nil
	}
	return s.readState(ctx, func(state *fsm.State) error {
		decided, refusal := fsm.Preview(state, command.WithRulesOf(state))
		if refusal == nil || (len(decided.Events) > 0 && s.refusals.Take(who, s.now(), ratelimit.Weight(command.Proof.Payload)) == nil) {
			return nil
		}
		return refusal
	})
}
