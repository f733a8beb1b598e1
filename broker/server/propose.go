package server

import (
	"cmp"
	"context"
	"net/netip"

	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// submission is a signed message on its way through the leader's checks.
type submission struct {
	fsm.Command
	source netip.Addr
	key    statement.Key  // the first key that signed the message
	body   statement.Body // nil for a policy
	signer fsm.Signer
}

// submitResult is the outcome of submitting a signed message.
type submitResult struct {
	fsm.Outcome
	isNew bool // false for a replay, which anyone who saw the message can send
}

// propose runs the leader's checks on a signed message and submits it to the cluster. The steps are the same for every
// message. allowanceOf, checksFor and checkKind say what each kind of message gets in them.
//
// The message counts towards the signer's rate limit, unless it adds nothing to the audit log, as with a replay or an
// unknown key. An attacker therefore cannot use up a user's limit by replaying that user's messages.
func (s *Server) propose(ctx context.Context, m *submission) (result submitResult, err error) {
	if m.Kind == fsm.AdoptPolicy {
		err = s.openPolicy(ctx, m)
	} else {
		err = s.openMessage(ctx, m)
	}
	if err != nil {
		return result, err
	}

	// Read the state to choose the signer's rate limits and the checks to run. Start with a cheap read that may be
	// stale. If stale data could change the outcome, read again linearizably.
	var before uint64
	var limits allowance
	var checks *neededChecks
	var refused error
	look := func(state *fsm.State) {
		before = state.Index()
		limits = s.allowanceOf(state, m)
		checks, refused = s.checksFor(state, m)
	}
	if err = s.cluster.ReadUnconfirmed(ctx, look); err == nil && (refused != nil || needsNewestState(m.body, checks)) {
		err = s.cluster.ReadLinearizable(ctx, look)
	}
	if err = cmp.Or(err, refused); err != nil {
		return result, err
	}

	refund, err := s.takeAllowance(ctx, limits, m.Command)
	if err != nil {
		return result, err
	}
	if err := s.checkKind(ctx, m); err != nil {
		refund()
		return result, err
	}
	if err := s.addChecks(ctx, checks, m); err != nil {
		return result, err
	}

	outcome, err := s.cluster.Propose(ctx, m.Command)
	isSummed := s.refusalSums.count(err, s.now())
	// A message that added no event does not count towards the rate limit. There is one exception: we called the role's
	// webhook, and the refusal went unlogged only because the signer is over the daily logging budget. A refund would
	// then let the signer trigger unlimited webhook calls.
	if outcome.Index < before && !(isSummed && m.Checks.Hook != nil) {
		refund()
	}
	return submitResult{outcome, outcome.Index >= before}, err
}

// checkKind runs the leader's step for the kinds of message that administer the deployment.
func (s *Server) checkKind(ctx context.Context, m *submission) error {
	switch body := m.body.(type) {
	case nil:
		return s.checkStop(ctx, m.Proof)
	case statement.Cluster:
		return s.checkClusterChange(ctx, m.Command)
	case statement.Archive:
		return s.checkArchive(ctx, body)
	case statement.Removal:
		m.Checks.Tally, m.Checks.Silent = s.lastReportCount(ctx, body.Name, m.key)
	}
	return nil
}
