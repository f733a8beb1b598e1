package exposure

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Page describes what a compromised mobile approval server could do to one role. The server is assumed to be able to
// sign with every passkey, by misusing a user's tap or by substituting its own key at enrolment. The policy does not
// show whether a passkey is synced, so every passkey is counted as a security key.
type Page struct {
	Approves int // how many approvals of one request the server could give
	// Revokes is true if the server could revoke the role's grants. If an approver has a passkey, the server could also
	// deny requests.
	Revokes bool
	// OpensWith lists the identity providers that could obtain the role together with the server, but not alone. It is
	// sorted.
	OpensWith []statement.IssuerName
}

// Page returns what a compromised mobile approval server could do to a role.
func (a Analysis) Page(name statement.RoleName) Page {
	r := a.role(name)
	hasPasskey := func(person statement.Person) bool { return len(a.doc.People[person].Passkeys) > 0 }
	approvers := a.doc.FindMembers(r.ApproverNames(), len(a.doc.People), hasPasskey)
	admins := slices.Concat(a.doc.Stewards.People, a.doc.Admins(statement.Operator))
	p := Page{Revokes: len(approvers) > 0 || slices.ContainsFunc(admins, hasPasskey)}
	if r.Passkeys == 0 {
		return p
	}

	p.Approves = min(r.Passkeys, r.mostApprovalsFrom(approvers))
	alone := a.Providers(name)
	for _, issuer := range a.issuerNames() {
		held := a.controlledWith(issuer)
		opens := func(of requester) bool {
			left := r.partsBeyond(held, of.waits)
			return min(r.Passkeys, r.approvalsFrom(approvers, left, of)) == policy.Slots(left)
		}
		if !alone[issuer].Opens && slices.ContainsFunc(r.requestersOf(held), opens) {
			p.OpensWith = append(p.OpensWith, issuer)
		}
	}
	return p
}
