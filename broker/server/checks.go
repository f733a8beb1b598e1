package server

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/hook"
	"pim-ssh/broker/statement"
)

// neededChecks holds the inputs for checking TOTP codes, allowed hours, networks and hooks. The state machine cannot
// run these checks, so the leader does before it proposes a signed message.
type neededChecks struct {
	person    statement.Person
	role      policy.Role
	at        statement.Time // the time to check against the role's allowed hours: now, or the requested start
	hook      hook.Question
	code      string // the TOTP or recovery code to check, if any
	sealed    []byte
	isRequest bool              // the message is a request, so log its source address for the new_network alert
	enrolment *statement.Factor // set if the message enrols a new TOTP secret

	commandHost fsm.EnrolledHost // set in a request for one command
	doc         *policy.Document
}

// checksFor returns the checks that a user's message needs, or nil if it needs none. A message whose signing key does
// not belong to the user whom it names gets none, because the state machine will refuse it.
func (s *Server) checksFor(state *fsm.State, m *submission) (*neededChecks, error) {
	doc := state.Chain().Current()
	signer := m.signer
	if !doc.As(signer.SignIn).HoldsKeyOrPasskey(signer.Person, m.key) {
		return nil, nil
	}
	q := &neededChecks{person: signer.Person, at: s.now(),
		hook: hook.Question{Statement: m.Proof, Person: signer.Person, SignIn: signer.SignIn}}

	asked := statement.Request{}
	switch b := m.body.(type) {
	case statement.Request:
		asked = b
		q.code = b.Code
		q.isRequest = true
		if b.IsCommand() {
			q.doc = doc
			q.commandHost, _ = state.Host(b.Hosts[0])
		}
	case statement.Decision:
		r, held := state.Request(broker.StemOf(b.Request).Request())
		if !held || b.Verdict != statement.Approve {
			return nil, nil
		}
		asked = r.Body
		q.code = b.Code
		q.hook.Request = &r.Dossier.Request
	case statement.Factor:
		if b.Action != statement.EnrolFactor {
			return nil, nil
		}
		q.enrolment = &b
		q.code = b.Code
	case statement.Review:
		return nil, checkReviewable(state, b, signer, s.now())
	default:
		return nil, nil
	}

	q.role = doc.Roles[asked.Role]
	q.at = max(q.at, asked.At)
	q.hook.Role = asked.Role
	q.hook.Hosts = asked.Hosts
	q.hook.Labels = asked.Labels
	q.hook.Command = asked.Command
	q.findSeed(state, m.body, signer, max(state.Now(), s.now()))
	return q, nil
}

// checkReviewable refuses the review of a grant that has not ended, because its holder could still do things that the
// reviewer has not seen. The check cannot be in the state machine, because existing audit logs contain such premature
// reviews, and it must keep accepting them.
func checkReviewable(state *fsm.State, review statement.Review, signer fsm.Signer, now statement.Time) error {
	if review.Grant == "" {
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

// needsNewestState reports whether the leader must do a linearizable read of the state before it runs its own checks on
// a message, such as the TOTP check. That is necessary whenever stale state could change the result. A wrong result
// would never be corrected, because these checks are not repeated when the message is committed.
func needsNewestState(body statement.Body, q *neededChecks) bool {
	switch b := body.(type) {
	case statement.Request:
		return b.Code != ""
	case statement.Decision:
		// q is nil if the decision is a denial, or if its request was not found. In the second case our state may just
		// be stale, because a follower can show a new request to an approver before we have applied it. So look again
		// with the newest state.
		return b.Code != "" || q == nil
	}
	return q != nil
}

// findSeed looks up the user's encrypted TOTP secret, and clears q.code if the code must not be checked.
//
// A TOTP code is not checked if the message needs no code, or if the user's TOTP is locked. A recovery code is checked
// even in those cases, because checking it uses it up. It must not stay valid, since the audit log will show the code
// whatever the outcome.
//
// No code is checked if the policy does not list the signing key. Otherwise an identity provider could impersonate a
// listed user, and lock their TOTP by sending wrong codes.
func (q *neededChecks) findSeed(state *fsm.State, body statement.Body, signer fsm.Signer, now statement.Time) {
	sealed, locked := state.SealedSeed(q.person)
	idle := (q.enrolment == nil && state.RequiredFactor(body, signer) != policy.TOTP) || now < locked
	if len(sealed) == 0 || !signer.Listed() || (idle && !statement.RecoveryCode(q.code)) {
		q.code = ""
	}
	q.sealed = sealed
}

// runChecks runs all checks but the hook.
func (s *Server) runChecks(q *neededChecks, source netip.Addr) (broker.ProposerChecks, error) {
	var j broker.ProposerChecks
	if source.IsValid() && (q.isRequest || len(q.role.Networks) > 0 || q.role.Hook != nil) {
		j.Source = source.String()
	}
	if q.role.Hours != nil {
		j.Hours, j.Local = q.role.Hours.At(q.at, time.LoadLocation)
	}

	var of *broker.CodeCheck
	if q.code != "" {
		var err error
		if of, err = checkCode(q.sealed, s.seal, q.person, q.code, s.now()); err != nil {
			return broker.ProposerChecks{}, broker.Refusef(broker.Denied, "to see what to do, run: pim-ssh account totp status",
				"the leader cannot check %s's TOTP codes: %w", q.person, err)
		}
	}

	if q.enrolment == nil {
		j.Code = of
		return j, nil
	}
	if len(q.sealed) > 0 && (of == nil || !of.Right) {
		// The user is replacing their TOTP secret, but gave no valid code for the old secret. Stop before checking the
		// code for the new secret. Otherwise an attacker could submit a copy of the old encrypted secret as the "new"
		// secret, and learn from that check whether a guessed code is right.
		j.Old = of
		return j, nil
	}

	first, err := checkCode(q.enrolment.Sealed, s.seal, q.person, q.enrolment.First, s.now())
	if err != nil {
		return broker.ProposerChecks{}, broker.Refusef(broker.Denied, "run pim-ssh account totp enrol again, so that it uses "+
			"the latest policy",
			"the new TOTP secret must be encrypted to every broker in the policy: %w", err)
	}
	j.Code = first
	j.Old = of
	return j, nil
}

// askHook asks the role's hook, an external service, whether to allow a message. It first does a dry run, and skips the
// call unless the message would pass all other checks.
func (s *Server) askHook(ctx context.Context, q *neededChecks, command fsm.Command) (*broker.HookVerdict, error) {
	if q.role.Hook == nil {
		return nil, nil
	}

	fine := false
	covered := fsm.HostList{}.All()
	if err := s.cluster.ReadLinearizable(ctx, func(state *fsm.State) {
		fine = s.wouldPass(state, command)
		if fine && len(q.hook.Labels) > 0 {
			covered = state.HostsOf(fsm.Request{Body: statement.Request{Role: q.hook.Role, Labels: q.hook.Labels}})
		}
	}); err != nil || !fine {
		return nil, err
	}

	if err := q.hook.SetHosts(slices.Collect(covered)); err != nil {
		return nil, err
	}
	q.hook.Source = command.Checks.Source
	verdict, err := s.hooks.Ask(ctx, *q.role.Hook, q.hook)
	if verdict == nil {
		return nil, err
	}
	if err != nil {
		s.log.Warn("HOOK: the role's hook did not give a valid answer, so the request or approval was refused", "role", q.hook.Role, "person", q.person,
			"evaluation", verdict.Evaluation, "error", err)
	}
	return verdict, nil
}

// wouldPass reports whether a message is new, and would be accepted unless a hook objects.
func (s *Server) wouldPass(state *fsm.State, command fsm.Command) bool {
	try := command.WithRulesOf(state)
	try.At = s.now()
	try.Checks.Hook = &broker.HookVerdict{}
	decided, refused := fsm.Preview(state, try)
	return refused == nil && len(decided.Events) > 0
}

// addChecks runs the checks and adds their results to the command.
func (s *Server) addChecks(ctx context.Context, q *neededChecks, m *submission) (err error) {
	if q == nil {
		return nil
	}
	if m.Checks, err = s.runChecks(q, m.source); err == nil {
		err = s.checkAccountWorks(ctx, q, m.Command)
	}
	if err == nil {
		m.Checks.Hook, err = s.askHook(ctx, q, m.Command)
	}
	return err
}

// source returns the address that a message came from. That is the connection's address, unless a broker listed in the
// policy forwarded the message and names the original address.
func (s *Server) source(r *http.Request) netip.Addr {
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{}
	}
	if r.Header.Get(api.HeaderPassed) == "" || s.checkPeer(r) != nil {
		return at.Addr().Unmap().WithZone("")
	}

	named := r.Header.Values(api.HeaderSource)
	if len(named) != 1 {
		return netip.Addr{}
	}
	of, err := netip.ParseAddr(named[0])
	if err != nil || of.Zone() != "" {
		return netip.Addr{}
	}
	return of.Unmap()
}
