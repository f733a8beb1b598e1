package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// This file is the only place that works out who has an active grant for an admin role.

// AdminWindows returns the admin duties (operator, auditor) that the signer has right now through grants. It maps each
// duty to the time at which the signer's last active grant for that duty ends.
func (s *State) AdminWindows(who Signer, now statement.Time) map[statement.Admin]statement.Time {
	doc := s.chain.Current().As(who.SignIn)
	if _, eligible := doc.AdminRoleFor(who.Person, statement.Operator, statement.Auditor); !eligible || now >= doc.Expires {
		return nil
	}

	windows := map[statement.Admin]statement.Time{}
	for stem := range s.open {
		r := s.requests[stem]
		if g := r.Grant; g != nil && g.Admin != "" && !r.Waiting && g.Phase(now) == broker.PhaseActive && who.holds(r) {
			windows[g.Admin] = max(windows[g.Admin], g.Until)
		}
	}
	return windows
}

// holds reports whether the signer may use the grant of the request r. If the signer's key is not listed in the policy,
// it must be the same key that signed the request. The identity provider could otherwise take over an approved grant,
// by issuing a token for a key of its own.
func (s Signer) holds(r *Request) bool {
	return s.Owns(r.Requester()) && (s.Listed() || s.SignIn.Key == r.SignIn.Key)
}

// ChainFor returns the policy as it applies to a signer at now, given their SSO login and their active admin grants.
func (s *State) ChainFor(who Signer, now statement.Time) policy.Chain {
	return s.chain.As(who.SignIn).Holding(who.Person, lists.SortedKeys(s.AdminWindows(who, now))...)
}

// requireAdmin checks that the signer of the current message has one of the given admin duties. If not, it returns the
// given error, or an error that names a role which the user could request to get the duty.
func (t *transition) requireAdmin(otherwise error, admins ...statement.Admin) error {
	return broker.RequireAdmin(t.chain.Current(), t.signer.Person, otherwise, admins...)
}

// requireOperatorOrAuditor checks that the signer may send messages about alerts and drills.
func (t *transition) requireOperatorOrAuditor() error {
	return t.requireAdmin(broker.Refuse(broker.Denied, "alerts-not-allowed", t.signer.Person), statement.Operator, statement.Auditor)
}

// checkTokenWindow refuses an enrolment token unless its signer is an operator right now, permanently or through an
// active grant. The time in the token proves nothing, because the signer chose it.
func (t *transition) checkTokenWindow(token statement.HostToken) error {
	doc := t.state.ChainFor(Signer{Person: token.Person}, t.now).Current()
	if token.Pool != "" || doc.Operator(token.Person) {
		return nil
	}
	role, _ := doc.AdminRoleFor(token.Person, statement.Operator)
	return broker.Refuse(broker.Denied, "token-operator-inactive", token.Name, token.Person, role)
}
