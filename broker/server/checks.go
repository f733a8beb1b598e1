package server

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/server/hook"
	"pim-ssh/broker/statement"
)

// neededChecks is what the broker that proposes a statement has to check for it, because the state does not show it:
// codes, hours, networks, hooks.
type neededChecks struct {
	person    statement.Person
	role      policy.Role
	at        statement.Time // when the role's hours must hold: now, or when the requested window begins
	hook      hook.Question
	code      string // to check against the sealed seed; "" for none
	sealed    []byte
	isRequest bool              // its source is recorded, for the alert new_network
	enrolment *statement.Factor // the statement itself, when it enrols a seed
}

// checksFor returns what has to be checked for a statement; nil for nothing. The caller has checked that its signer
// is who it names.
func (s *Server) checksFor(state *fsm.State, proof statement.Proof, body statement.Body,
	signer fsm.Signer) *neededChecks {
	doc := state.Chain().Current()
	q := &neededChecks{person: signer.Person, at: s.now(),
		hook: hook.Question{Statement: proof, Person: signer.Person, SignIn: signer.SignIn}}
	asked := statement.Request{}
	switch b := body.(type) {
	case statement.Request:
		asked = b
		q.code = b.Code
		q.isRequest = true
	case statement.Decision:
		r, held := state.Request(broker.StemOf(b.Request).Request())
		if !held || b.Verdict != statement.Approve {
			return nil
		}
		asked = r.Body
		q.code = b.Code
		q.hook.Request = &r.Dossier.Request
	case statement.Factor:
		if b.Action != statement.EnrolFactor {
			return nil
		}
		q.enrolment = &b
		q.code = b.Code
	default:
		return nil
	}
	q.role = doc.Roles[asked.Role]
	q.at = max(q.at, asked.At)
	q.hook.Role = asked.Role
	q.hook.Hosts = asked.Hosts
	q.hook.Labels = asked.Labels
	q.findSeed(state, body, signer, max(state.Now(), s.now()))
	return q
}

// needsNewestState reports whether the checks could be wrong by a state that lags: the commit does not repeat them.
func needsNewestState(body statement.Body, q *neededChecks) bool {
	switch b := body.(type) {
	case statement.Request:
		return b.Code != ""
	case statement.Decision:
		return b.Code != "" || q == nil // a follower may have shown the request already
	}
	return q != nil
}

// findSeed finds the seed to check the code against. While a person's codes are locked, none is checked; a recovery
// code is, because the record shows it to everybody whatever is decided, and the check uses it up. Nor is one
// checked on a provider's word: it could lock the codes of a listed person.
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
		if of, err = checkCode(q.sealed, s.identity, q.person, q.code, s.now()); err != nil {
			return broker.ProposerChecks{}, broker.Refusef(broker.Denied, "to see what to do, run: pim-ssh account totp status",
				"the leader cannot check %s's TOTP codes: %w", q.person, err)
		}
	}
	if q.enrolment == nil {
		j.Code = of
		return j, nil
	}
	if len(q.sealed) > 0 && (of == nil || !of.Right) {
		// without a code of the old seed nobody may test codes of the new one, which may be a copy of the old
		j.Old = of
		return j, nil
	}
	first, err := checkCode(q.enrolment.Sealed, s.identity, q.person, q.enrolment.First, s.now())
	if err != nil {
		return broker.ProposerChecks{}, broker.Refusef(broker.Denied, "run pim-ssh account totp enrol again, so that it uses "+
			"the latest policy",
			"the new TOTP secret must be encrypted to every broker in the policy: %w", err)
	}
	j.Code = first
	j.Old = of
	return j, nil
}

// askHook asks the role's hook about a statement that passes everything else.
func (s *Server) askHook(ctx context.Context, q *neededChecks, command fsm.Command) (*broker.HookVerdict, error) {
	if q.role.Hook == nil {
		return nil, nil
	}
	fine := false
	covered := fsm.HostList{}.All()
	if err := s.cluster.ReadLinearizable(ctx, func(state *fsm.State) {
		try := command.WithRulesOf(state)
		try.At = s.now()
		try.Checks.Hook = &broker.HookVerdict{}
		decided, refused := fsm.Preview(state, try)
		fine = refused == nil && len(decided.Events) > 0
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

// addChecks runs the checks and adds their results to the command.
func (s *Server) addChecks(ctx context.Context, q *neededChecks, command fsm.Command, source netip.Addr) (fsm.Command,
	error) {
	if q == nil {
		return command, nil
	}
	var err error
	if command.Checks, err = s.runChecks(q, source); err == nil {
		command.Checks.Hook, err = s.askHook(ctx, q, command)
	}
	return command, err
}

// source is the address that a statement came from: the connection's, or for a forwarded one the address that the
// forwarding broker names. Only brokers of the policy are believed.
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
