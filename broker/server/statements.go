package server

import (
	"cmp"
	"context"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/server/ratelimit"
	"pim-ssh/broker/statement"
)

// statements files one signed statement. A body that is no known kind of statement, or whose signatures do not hold, is
// only counted; an authentic statement that is refused becomes an event inside the cluster.
//
// A broker that does not lead forwards it to the leader.
func (s *Server) statements(w http.ResponseWriter, r *http.Request) (any, error) {
	body, err := readUpTo(r.Body, api.MaxStatementBody+1)
	if err != nil {
		return nil, err
	}
	isBatch := looksLikeBatch(body)
	if isBatch {
		closeBatch, err := s.openBatch(r)
		if err != nil {
			return nil, err
		}
		defer closeBatch()
	}
	source := s.source(r)
	slots := s.filing
	if len(body) > api.MaxStatementBody {
		slots = s.large
	}
	release, err := s.takeSlot(r.Context(), slots, source)
	if err != nil {
		return nil, err
	}
	release = sync.OnceFunc(release)
	defer release()
	if slots == s.large {
		if body, err = readRest(w, r, body); err != nil {
			return nil, err
		}
	}
	proof, err := statement.ParseProof(body)
	if err != nil {
		s.malformed.Add(1)
		return nil, broker.Refusef(broker.Invalid, "use pim-ssh to create and sign the message", "%w", err)
	}
	command, err := fsm.CommandFor(proof, s.now())
	if err != nil {
		s.malformed.Add(1)
		return nil, err
	}
	if command.Kind == fsm.BeginEpoch {
		return nil, broker.Refusef(broker.Denied, "run this on each broker: pim-brokerd restore FILE",
			"a restore cannot be sent to a running broker")
	}
	if isBatch {
		release() // it has a slot of the gate
	} else if command.Kind == fsm.ReportHost { // all hosts report one revocation at once, and people must not wait behind them
		release()
		releaseReport, err := s.takeSlot(r.Context(), s.reporting, source)
		if err != nil {
			return nil, err
		}
		defer releaseReport()
	}
	if passed, err := s.forward(w, r, body); passed || err != nil {
		return nil, err
	}
	leave, err := s.batches.enter(r.Context(), command.Kind, isBatch, len(body))
	if err != nil {
		return nil, err
	}
	defer leave()
	outcome, err := s.propose(r.Context(), proof, command, source)
	if err != nil {
		return nil, s.explainClocks(err)
	}
	answer := api.Answer{Index: outcome.Index, Request: outcome.Request}
	if outcome.Grant != "" {
		answer.Grant = &outcome.Grant
	}
	byHolder := command.Kind == fsm.FileRequest || command.Kind == fsm.IssueCertificate
	if byHolder && outcome.isNew {
		answer.Granted = s.granted(r.Context(), outcome.Outcome)
	}
	return answer, nil
}

// explainClocks adds the broker's time to a refusal that a wrong clock may have caused.
func (s *Server) explainClocks(err error) error {
	switch broker.ReasonOf(err).Code {
	case "statement-future":
		return broker.Refusef(broker.Denied, api.HintClocks, "%w: the broker's clock shows %s", err, s.now())
	case "statement-stale":
		return broker.Refusef(broker.Expired, "run the command again; if that fails too, check the clocks of this machine and of the broker",
			"%w by the broker's clock", err)
	}
	return err
}

// filed is the outcome of a statement.
type filed struct {
	fsm.Outcome
	isNew bool // false for a repetition, which anybody who saw the statement can send
}

// propose has the cluster decide, within the rate limit of whoever signed. A statement that leaves nothing in the
// log (a repetition, a stranger's) is refunded: sending somebody else's statement again costs them nothing.
func (s *Server) propose(ctx context.Context, proof statement.Proof, command fsm.Command,
	source netip.Addr) (filed, error) {
	large := len(proof.Payload) > statement.MaxPayload
	if large {
		if err := s.checkSignatureCount(ctx, proof); err != nil {
			return filed{}, err
		}
	}
	key, body, err := firstSigner(proof, command)
	if err != nil {
		s.malformed.Add(1)
		return filed{}, broker.Refusef(broker.Invalid, "use pim-ssh to create and sign the message", "%w", err)
	}
	signer, err := s.identify(ctx, command, body)
	if err != nil {
		return filed{}, err
	}
	var before uint64
	var checks *neededChecks
	var limiter *ratelimit.Limiter
	var who, refusalsOf ratelimit.Sender
	var refused error
	signsPolicies := false
	look := func(state *fsm.State) {
		before = state.Index()
		signsPolicies = large && slices.Contains(policyKeys(state.Chain()), key)
		limiter, who = s.allowanceOf(state, command, key, signer)
		refusalsOf = refusalSender(state, signer)
		checks = nil
		refused = nil
		if state.Chain().Current().As(signer.SignIn).HoldsKeyOrPasskey(signer.Person, key) {
			checks = s.checksFor(state, proof, body, signer)
			refused = checkReviewable(state, body, signer, s.now())
		}
	}
	if err = s.cluster.ReadUnconfirmed(ctx, look); err == nil && (refused != nil || needsNewestState(body, checks)) {
		err = s.cluster.ReadLinearizable(ctx, look)
	}
	if err != nil || refused != nil {
		return filed{}, cmp.Or(err, refused)
	}
	if large && !signsPolicies {
		s.malformed.Add(1)
		return filed{}, broker.Refusef(broker.Denied, "pim-ssh policy sign FILE",
			"key %s does not belong to a steward or a custodian", key.Fingerprint())
	}
	var poolSource netip.Addr
	if fsm.EnrolsInPool(body) { // a machine of a pool can sign with a new key each time
		command.Checks.Source = source.String()
		who = ratelimit.Sender("the address " + source.String())
		poolSource = source
	}
	if err := s.refuseUnrecorded(ctx, refusalsOf, command); err != nil {
		return filed{}, err
	}
	refund, err := s.takeAllowance(limiter, who, poolSource, ratelimit.Weight(proof.Payload))
	if err != nil {
		return filed{}, err
	}
	if err := cmp.Or(s.checkClusterChange(ctx, command), s.checkArchive(ctx, body), s.checkStop(ctx, command)); err != nil {
		refund()
		return filed{}, err
	}
	if command, err = s.addChecks(ctx, checks, command, source); err != nil {
		return filed{}, err
	}
	if removal, is := body.(statement.Removal); is {
		command.Checks.Tally = s.lastTally(ctx, removal.Name, key)
	}
	outcome, err := s.cluster.Propose(ctx, command)
	isSummed := s.refusalSums.count(err, s.now())
	if outcome.Index < before && !(isSummed && command.Checks.Hook != nil) { // no loop may ask a hook without limit
		refund()
	}
	return filed{outcome, outcome.Index >= before}, err
}

// identify returns who a statement says that it is from. A sign-in is verified, so that its provider's keys are in the
// record when the cluster decides; a listed key is not.
func (s *Server) identify(ctx context.Context, command fsm.Command, body statement.Body) (fsm.Signer, error) {
	if body == nil {
		return fsm.Signer{}, nil
	}
	if enrolment, is := body.(statement.Enrolment); is {
		return fsm.Signer{}, s.fetchKeysForEnrolment(ctx, command, enrolment)
	}
	if body.Header().SignIn.IsZero() {
		return fsm.Signer{Person: body.Header().Person}, nil
	}
	return s.verifySignIn(ctx, command.Proof)
}

// fetchKeysForEnrolment gets the keys of the cloud that signed a host's token, if the rules would ask for them: a host
// that returns with the token that it had needs none, and the cloud may be down. Other refusals are the cluster's to make.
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

// verifySignIn returns who signed a statement that has a sign-in.
func (s *Server) verifySignIn(ctx context.Context, proof statement.Proof) (signer fsm.Signer, _ error) {
	o, err := statement.Open(proof)
	if err != nil {
		return signer, err
	}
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
	err = s.withProviderKeys(ctx, o, func() error { return s.readState(ctx, identify) })
	return signer, err
}

// checkReviewable refuses the review of a grant that is not over: more may happen under it. The rules accept such a
// review, and records have some.
func checkReviewable(state *fsm.State, body statement.Body, signer fsm.Signer, now statement.Time) error {
	review, is := body.(statement.Review)
	if !is || review.Grant == "" {
		return nil
	}
	r, held := state.Request(broker.GrantID(review.Grant).Stem().Request())
	if !held || r.Grant == nil || !live(*r.Grant, now) {
		return nil
	}
	doc := state.ChainFor(signer, now).Current()
	usual := broker.Review{Person: r.Body.Person, Role: r.Body.Role}
	if !fsm.MayReview(doc, usual, signer.Person) && !state.MayReview(doc, r.Grant.ID, signer) {
		return nil
	}
	return broker.Refusef(broker.Conflict, "wait until it ends, or end it now: pim-ssh revoke "+review.Grant,
		"%s lasts until %s and cannot be reviewed before it ends", review.Grant, r.Grant.Until)
}

// policyKeys returns the keys of stewards and custodians, in the newest revision and in the one before. The latter
// signed the newest: they file it again when an answer was lost, and one of them may have lost a race for its number.
func policyKeys(chain policy.Chain) []statement.Key {
	var keys []statement.Key
	for _, doc := range []*policy.Document{chain.Current(), chain.Until(chain.Ref().Revision - 1).Current()} {
		for _, steward := range doc.Stewards.People {
			keys = append(keys, doc.People[steward].Keys...)
		}
		keys = slices.AppendSeq(keys, maps.Values(doc.Custodians()))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// checkSignatureCount refuses a large policy with more signatures than there are keys to sign it, before any is
// verified.
func (s *Server) checkSignatureCount(ctx context.Context, proof statement.Proof) error {
	return s.readState(ctx, func(state *fsm.State) error {
		if len(proof.Signatures) <= len(policyKeys(state.Chain())) {
			return nil
		}
		s.malformed.Add(1)
		return broker.Refusef(broker.Denied, "pim-ssh policy sign FILE",
			"the policy has more signatures than there are steward and custodian keys")
	})
}

// firstSigner returns the key of a proof's first signature, which holds, and its statement; nil for a policy.
func firstSigner(proof statement.Proof, command fsm.Command) (statement.Key, statement.Body, error) {
	if command.Kind == fsm.AdoptPolicy {
		signers, err := statement.OpenPayload(statement.KindPolicy, proof)
		if err != nil {
			return "", nil, err
		}
		return signers[0].Key, nil, nil
	}
	opened, err := statement.Open(proof)
	if err != nil {
		return "", nil, err
	}
	return opened.Signers[0].Key, opened.Body, nil
}

// readRest reads the rest of a large body, within a deadline of its own: it occupies one of few slots.
func readRest(w http.ResponseWriter, r *http.Request, first []byte) ([]byte, error) {
	if err := http.NewResponseController(w).SetReadDeadline(time.Now().Add(headerTimeout)); err != nil {
		return nil, err
	}
	rest, err := readUpTo(r.Body, api.MaxPolicyBody)
	return append(first, rest...), err
}

func readUpTo(body io.Reader, most int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(body, most))
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "", "cannot read the request body: %w", err)
	}
	return data, nil
}
