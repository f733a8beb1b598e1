package server

import (
	"context"
	"net/netip"

	"pim-ssh/broker/addrlimit"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/server/ratelimit"
	"pim-ssh/broker/statement"
)

// How fast the record takes the refusals of sign-ins that have no rights or are blocked: about 6 MB of statements a day.
const (
	refusalBurst  = 60
	refusalRefill = 1.0 / 60 // a second
)

// allowanceOf returns the limiter that counts a statement of a key, and for whom. A new key costs somebody who signs in
// nothing, so their allowance is their subject's or machine's. Those to whom the policy gives nothing can only be
// refused, and share one: a directory may have very many.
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

// takeAllowance counts a statement against its sender. An enrolment in a pool, which alone has a poolSource, also counts
// against its IPv6 /64.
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

// refusalSender returns for whom the refusals of a sign-in without rights, or of a blocked one, are counted; "" for any
// other signer. A blocked one counts apart, so that others cannot keep its use out of the record.
func refusalSender(state *fsm.State, signer fsm.Signer) ratelimit.Sender {
	switch {
	case state.CheckSubjectNotBlocked(signer) != nil:
		return ratelimit.Sender(signer.Holder())
	case !signer.HasRights(state.Chain().Current()):
		return ratelimit.Sender(signer.SignIn.Issuer + " without rights")
	}
	return ""
}

// refuseUnrecorded returns the refusal that the cluster would give, if the record has had enough of those from this
// sender. Otherwise the cluster decides.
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
