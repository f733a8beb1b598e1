package server

import (
	"context"
	"net/netip"

	"pim-ssh/broker/addrlimit"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/server/ratelimit"
	"pim-ssh/broker/statement"
)

// The rate limit for logging refusals of SSO users who have no rights or are blocked. It allows about 6 MB of signed
// messages a day.
const (
	refusalBurst  = 60
	refusalRefill = 1.0 / 60 // refusals per second
)

// allowanceOf returns the rate limiter for a signed message, and the sender to charge. SSO users and workload
// identities can get new keys freely, so they are charged by identity instead of by key. SSO users with no rights in
// the policy share one allowance, because they can only be refused and a directory may have very many.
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

// takeAllowance charges a signed message to its sender's rate limit. poolSource is set only for an enrolment in a pool,
// which is also charged to its IPv6 /64.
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

// refusalSender returns the rate limit key for logging a refusal. It returns "" unless the signer is an SSO user who is
// blocked or has no rights. Each blocked user has a separate limit, so that others cannot keep that user's attempts out
// of the audit log.
func refusalSender(state *fsm.State, signer fsm.Signer) ratelimit.Sender {
	switch {
	case state.CheckSubjectNotBlocked(signer) != nil:
		return ratelimit.Sender(signer.Holder())
	case !signer.HasRights(state.Chain().Current()):
		return ratelimit.Sender(signer.SignIn.Issuer + " without rights")
	}
	return ""
}

// refuseUnrecorded previews a command and may refuse it without writing to the audit log. It does so if the sender has
// exceeded the rate limit for logged refusals, or if nothing would be logged anyway. Otherwise it returns nil, and the
// cluster decides.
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
