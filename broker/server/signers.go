package server

import (
	"context"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// openPolicy verifies a policy's signatures, and sets m.key.
//
// Only stewards and custodians may submit a policy that is larger than other messages. Its signatures are counted
// before any of them is verified.
func (s *Server) openPolicy(ctx context.Context, m *submission) error {
	refuse := func(format string, args ...any) error {
		s.malformed.Add(1)
		return broker.Refusef(broker.Denied, "pim-ssh policy sign FILE", format, args...)
	}

	var keys []statement.Key
	isLarge := len(m.Proof.Payload) > statement.MaxPayload
	if isLarge {
		if err := s.cluster.ReadLinearizable(ctx, func(state *fsm.State) { keys = policyKeys(state.Chain()) }); err != nil {
			return err
		}
		if len(m.Proof.Signatures) > len(keys) {
			return refuse("the policy has more signatures than there are steward and custodian keys")
		}
	}

	signers, err := statement.OpenPayload(statement.KindPolicy, m.Proof)
	if err != nil {
		return s.refuseMalformed(err)
	}
	m.key = signers[0].Key
	if isLarge && !slices.Contains(keys, m.key) {
		return refuse("key %s does not belong to a steward or a custodian", m.key.Fingerprint())
	}
	return nil
}

// policyKeys returns the keys of stewards and custodians in the last two policy revisions. The older revision is
// included because a submitted policy may have been signed under it. That happens when a client retries after a lost
// response, or when a competing revision was adopted first.
func policyKeys(chain policy.Chain) []statement.Key {
	var keys []statement.Key
	for _, doc := range []*policy.Document{chain.Current(), chain.Until(chain.Ref().Revision - 1).Current()} {
		for _, steward := range doc.Stewards.People {
			keys = append(keys, doc.People[steward].Keys...)
		}
		keys = slices.AppendSeq(keys, maps.Values(doc.Custodians()))
	}
	return lists.SortedSet(keys)
}

// openMessage verifies the signatures of any other message. It sets m.key and m.body, and sets m.signer to the user
// whom the message names as its sender.
//
// If the message has an SSO token, openMessage verifies it. This also adds any missing keys of the identity provider to
// the audit log, because the state machine will need them. If there is no token, openMessage does not check that the
// signing key belongs to the user.
func (s *Server) openMessage(ctx context.Context, m *submission) error {
	opened, err := statement.Open(m.Proof)
	if err != nil {
		return s.refuseMalformed(err)
	}
	m.key = opened.Signers[0].Key
	m.body = opened.Body

	if enrolment, is := m.body.(statement.Enrolment); is {
		return s.fetchKeysForEnrolment(ctx, m.Command, enrolment)
	}
	if m.body.Header().SignIn.IsZero() {
		m.signer.Person = m.body.Header().Person
	} else {
		m.signer, err = s.verifySignIn(ctx, opened)
	}
	return err
}

// fetchKeysForEnrolment fetches a cloud provider's public keys, if the state machine needs them to verify a host's
// enrolment token. No keys are needed when a host enrols again with its previous token, so that works even while the
// provider is down.
//
// All refusals except Unavailable are ignored, because the cluster checks the enrolment again when it is submitted.
func (s *Server) fetchKeysForEnrolment(ctx context.Context, command fsm.Command, e statement.Enrolment) error {
	token, err := statement.Open(e.Token)
	if err != nil || token.Body.Header().SignIn.IsZero() {
		return err
	}
	err = s.withProviderKeys(ctx, token, func() error {
		return s.readState(ctx, func(state *fsm.State) error {
			_, refusal := fsm.Preview(state, command.WithRulesOf(state))
			return refusal
		})
	})
	if broker.KindOf(err) != broker.Unavailable {
		return nil
	}
	return err
}

// verifySignIn verifies a message's SSO token and returns the signer.
func (s *Server) verifySignIn(ctx context.Context, o statement.Opened) (signer fsm.Signer, _ error) {
	identify := func(state *fsm.State) error {
		err := broker.CheckHead(state.Chain(), o.Body.Header())
		if err == nil {
			signer, err = state.Identify(o, s.now())
		}
		return err
	}

	var refused error
	if s.cluster.ReadUnconfirmed(ctx, func(state *fsm.State) { refused = identify(state) }) == nil && refused == nil {
		return signer, nil
	}
	err := s.withProviderKeys(ctx, o, func() error { return s.readState(ctx, identify) })
	return signer, err
}
