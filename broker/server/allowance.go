package server

import (
	"context"
	"net/netip"

	"pim-ssh/broker/lib/addrlimit"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/ratelimit"
	"pim-ssh/broker/statement"
)

// These constants limit how fast refused messages are written to the audit log, if they come from SSO users who are
// blocked or have no rights. The limit works out at about 6 MB of signed messages a day.
const (
	refusalBurst  = 60
	refusalRefill = 1.0 / 60 // refusals per second
)

// allowanceOf picks the rate limiter for a signed message, and the sender whose limit the message counts against.
//
// Each signing key normally has its own limit. SSO users and workload identities could evade that by creating new keys,
// so each such identity has one limit for all its keys.
//
// SSO users who have no rights in the policy share a single limit per identity provider. There may be very many of
// them, and their messages will be refused anyway.
func (s *Server) allowanceOf(state *fsm.State, command fsm.Command, key statement.Key,
	signer fsm.Signer) (*ratelimit.Limiter, ratelimit.Sender) {
	doc := state.Chain().Current()
	ends := state.UrgencyOf(command) == fsm.Urgent
	_, isPerson := doc.KeyOrPasskeyOwner(key)
	_, isHost := state.HostOf(key)

	switch {
	case !signer.Listed() && !signer.HasRights(doc) && !state.HasOpenRequests(signer):
		return &s.signedIn, ratelimit.Sender("the group of all users from " + signer.SignIn.Issuer + " who have no access in the policy")
	case !signer.Listed() && ends:
		return &s.signedInEnds, ratelimit.Sender(signer.Holder())
	case !signer.Listed():
		return &s.signedIn, ratelimit.Sender(signer.Holder())
	case isPerson && ends:
		return &s.endKeys, ratelimit.ForKey(key)
	case isPerson || isHost:
		return &s.knownKeys, ratelimit.ForKey(key)
	default:
		return &s.unknownKeys, ratelimit.ForKey(key)
	}
}

// takeAllowance counts a signed message against its sender's rate limit.
//
// If the message enrols a host in a pool, poolSource is the address that it came from, and otherwise zero. An enrolment
// over IPv6 also counts against a limit for that address's /64 network.
func (s *Server) takeAllowance(limiter *ratelimit.Limiter, who ratelimit.Sender, poolSource netip.Addr,
	weight int) (refund func(), err error) {
	if err := limiter.Take(who, s.now(), weight); err != nil {
		return nil, err
	}
	refundSender := func() { limiter.Refund(who, weight) }

	prefix, isIPv6 := addrlimit.Network(poolSource)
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
