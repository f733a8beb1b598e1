package policyfile

import (
	"fmt"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/exposure"
	"pim-ssh/broker/statement"
)

// ApprovalServerExposure is what a compromised mobile approval server could do to one role. `policy check` prints it
// with -o json.
type ApprovalServerExposure struct {
	Role      statement.RoleName `json:"role"`
	Approvals int                `json:"approvals"` // how many approvals the role needs
	Passkeys  int                `json:"passkeys"`  // how many approvals the role accepts by passkey
	// OpensWith lists the identity providers that could not obtain the role alone, but could if the mobile approval
	// server were compromised too.
	OpensWith []statement.IssuerName `json:"opens_with"`
	Lines     []string               `json:"says"` // sentences about the approvals that the server could give

	Approves int `json:"approves"` // how many approvals a compromised server could forge with the approvers' passkeys
	// Revokes is true if the server could deny requests or revoke grants by impersonating a user who has a passkey.
	Revokes bool `json:"revokes"`
}

const pageCould = "a compromised mobile approval server could "

// What a compromised mobile approval server could do, apart from giving approvals.
const (
	PageApprovesNothing = pageCould + "not approve anything"
	PageDenies          = pageCould + "deny or revoke as a user who has a passkey"
	PageReads           = pageCould + "read the requests and grants of a user who has a passkey"
	PageSigns           = pageCould + "misuse any passkey tap, and needs no tap if it substituted its own key " +
		"at enrolment"
)

// ApprovalServerExposureOf returns how a compromised mobile approval server could abuse a role. It ignores eligibility that has
// already expired.
func ApprovalServerExposureOf(doc *policy.Document, name statement.RoleName, now statement.Time) ApprovalServerExposure {
	role := doc.Roles[name]
	a := exposure.Of(doc, now)
	page := a.ApprovalServer(name)
	e := ApprovalServerExposure{Role: name, Approvals: policy.Slots(role.Quorum()), Passkeys: role.Passkeys,
		OpensWith: page.OpensWith, Approves: page.Approves, Revokes: page.Revokes,
		Lines: []string{approvalServerExposureText(role, page.Approves)}}
	for _, issuer := range e.OpensWith {
		e.Lines = append(e.Lines, compromised(a, issuer)+" and a compromised mobile approval server could obtain this "+
			"role together")
	}
	return e
}

// approvalServerExposureText returns a sentence about what a compromised mobile approval server could achieve. The "approves"
// argument is how many of the role's approvals that server could forge.
func approvalServerExposureText(role policy.Role, approves int) string {
	switch slots := policy.Slots(role.Quorum()); {
	case approves == 0:
		return PageApprovesNothing + when(role.Passkeys > 0, " until an approver has a passkey to use")
	case approves < slots:
		return fmt.Sprintf(pageCould+"give %d of the %d approvals; someone else must request the "+
			"role and give the rest", approves, slots)
	}
	return pageCould + "give every approval for a request of its choice; an eligible user must " +
		"still make the request"
}
