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
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/ratelimit"
	"pim-ssh/broker/statement"
)

// statements answers POST /v1/statements, which submits one signed message. Only the refusal of an authentic message
// becomes an event in the audit log, and never that of a malformed or badly signed one.
//
// A follower forwards the message to the leader.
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
	slots := s.submissionSlots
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
		// Free the concurrency slot that all signed messages share. Batches of reports have their own limit, which
		// openBatch enforces.
		release()
	} else if command.Kind == fsm.ReportHost {
		// Swap the general concurrency slot for one that is only for host reports. After a revocation, all hosts send a
		// report at the same time, and users must not have to wait behind them.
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

// submitResult is the outcome of submitting a signed message.
type submitResult struct {
	fsm.Outcome
	isNew bool // false for a replay, which anyone who saw the message can send
}

// propose runs the leader's checks on a signed message and submits it to the cluster.
//
// The message counts towards the signer's rate limit, unless it adds nothing to the audit log, as with a replay or an
// unknown key. An attacker therefore cannot use up a user's limit by replaying that user's messages.
func (s *Server) propose(ctx context.Context, proof statement.Proof, command fsm.Command,
	source netip.Addr) (submitResult, error) {
	large := len(proof.Payload) > statement.MaxPayload
	if large {
		if err := s.checkSignatureCount(ctx, proof); err != nil {
			return submitResult{}, err
		}
	}

	key, body, err := firstSigner(proof, command)
	if err != nil {
		s.malformed.Add(1)
		return submitResult{}, broker.Refusef(broker.Invalid, "use pim-ssh to create and sign the message", "%w", err)
	}
	signer, err := s.identify(ctx, command, body)
	if err != nil {
		return submitResult{}, err
	}

	// Read the state to choose the signer's rate limiter and the checks to run. Start with a cheap read that may be
	// stale. If stale data could change the outcome, read again linearizably.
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
		return submitResult{}, cmp.Or(err, refused)
	}

	if large && !signsPolicies {
		s.malformed.Add(1)
		return submitResult{}, broker.Refusef(broker.Denied, "pim-ssh policy sign FILE",
			"key %s does not belong to a steward or a custodian", key.Fingerprint())
	}

	var poolSource netip.Addr
	// Rate-limit enrolments in a host pool by IP address. Limiting by key would not work, because the machine can sign
	// with a new key each time.
	if fsm.EnrolsInPool(body) {
		command.Checks.Source = source.String()
		who = ratelimit.Sender("the address " + source.String())
		poolSource = source
	}
	if err := s.refuseUnrecorded(ctx, refusalsOf, command); err != nil {
		return submitResult{}, err
	}
	refund, err := s.takeAllowance(limiter, who, poolSource, ratelimit.Weight(proof.Payload))
	if err != nil {
		return submitResult{}, err
	}

	if err := cmp.Or(s.checkClusterChange(ctx, command), s.checkArchive(ctx, body), s.checkStop(ctx, command)); err != nil {
		refund()
		return submitResult{}, err
	}
	if command, err = s.addChecks(ctx, checks, command, source); err != nil {
		return submitResult{}, err
	}
	if removal, is := body.(statement.Removal); is {
		command.Checks.Tally, command.Checks.Silent = s.lastReportCount(ctx, removal.Name, key)
	}

	outcome, err := s.cluster.Propose(ctx, command)
	isSummed := s.refusalSums.count(err, s.now())
	// A message that added no event does not count towards the rate limit. There is one exception: we called the role's
	// webhook, and the refusal went unlogged only because the signer is over the daily logging budget. A refund would
	// then let the signer trigger unlimited webhook calls.
	if outcome.Index < before && !(isSummed && command.Checks.Hook != nil) {
		refund()
	}
	return submitResult{outcome, outcome.Index >= before}, err
}

// identify returns the user whom a message names as its sender.
//
// If the message has an SSO token, identify verifies it. This also adds any missing keys of the identity provider to
// the audit log, because the state machine will need them. If there is no token, identify does not check that the
// signing key belongs to the user.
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

// checkReviewable refuses the review of a grant that has not ended, because its holder could still do things that the
// reviewer has not seen. The check cannot be in the state machine, because existing audit logs contain such premature
// reviews, and it must keep accepting them.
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

// checkSignatureCount refuses a large policy that has more signatures than there are steward and custodian keys. It
// runs before any signature is verified.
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

// firstSigner verifies a message's signatures, and returns the first signing key and the decoded body. The body is nil
// for a policy.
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

// readRest reads the rest of a large request body. It sets a short deadline, because only a few large requests are
// handled at once, and a slow sender would hold up the others.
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
