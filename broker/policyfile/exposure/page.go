package exposure

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// ApprovalServer describes what a compromised mobile approval server could do to one role.
//
// The analysis assumes that the server can sign with every user's passkey. It could trick the user into signing another
// message, or substitute its own key when the passkey is enrolled. Every passkey is also assumed to pass as a security
// key. A passkey that is synced between devices would not, but the policy does not show which passkeys are synced.
type ApprovalServer struct {
	Approves int // how many approvals the compromised server could forge for one request
	// Revokes is true if the compromised server could revoke the role's grants, with the passkey of an approver,
	// operator or steward. With an approver's passkey, it could also deny requests.
	Revokes bool
	// OpensWith is a sorted list of identity providers. Compromising one of them is not enough to obtain the role, but
	// compromising the mobile approval server as well would be.
	OpensWith []statement.IssuerName
}

// ApprovalServer returns what a compromised mobile approval server could do to a role.
func (a Analysis) ApprovalServer(name statement.RoleName) ApprovalServer {
	r := a.role(name)
	hasPasskey := func(person statement.Person) bool { return len(a.doc.People[person].Passkeys) > 0 }
	approvers := a.doc.FindMembers(r.ApproverNames(), len(a.doc.People), hasPasskey)
	admins := slices.Concat(a.doc.Stewards.People, a.doc.Admins(statement.Operator))
	p := ApprovalServer{Revokes: len(approvers) > 0 || slices.ContainsFunc(admins, hasPasskey)}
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
