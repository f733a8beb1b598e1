package policyfile

import (
	"fmt"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// PageExposure is what a compromised page could do to one role. `policy check` prints it with -o json.
type PageExposure struct {
	Role      statement.RoleName     `json:"role"`
	Approvals int                    `json:"approvals"`  // that the role needs
	Passkeys  int                    `json:"passkeys"`   // how many of them the page could get
	OpensWith []statement.IssuerName `json:"opens_with"` // providers that could open the role with the page, but not alone
	Lines     []string               `json:"says"`
}

// PageDenies is what a compromised page could do to every role.
const PageDenies = "a compromised mobile approval server could turn a passkey tap into a denial or a revocation, and " +
	"read the requests and grants of the user who taps"

// PageApprovesNothing is what to say of a role that takes no passkeys.
const PageApprovesNothing = "a compromised mobile approval server could not approve anything"

// PageExposureOf returns what a compromised page could do to a role, beside PageDenies.
func PageExposureOf(doc *policy.Document, name statement.RoleName) PageExposure {
	role := doc.Roles[name]
	e := PageExposure{Role: name, Approvals: policy.Slots(role.Quorum()), Passkeys: role.Passkeys,
		OpensWith: doc.OpenersWithPage(name), Lines: []string{pageExposureText(role)}}
	for _, issuer := range e.OpensWith {
		e.Lines = append(e.Lines, fmt.Sprintf("a compromised %s and a compromised mobile approval server could "+
			"obtain this role together", issuer))
	}
	return e
}

func pageExposureText(role policy.Role) string {
	const could = "a compromised mobile approval server could "
	switch slots := policy.Slots(role.Quorum()); {
	case role.Passkeys == 0:
		return PageApprovesNothing
	case role.Passkeys < slots:
		return fmt.Sprintf(could+"turn passkey taps into %d of the %d approvals; someone else must request the role "+
			"and give the rest",
			role.Passkeys, slots)
	}
	return could + "turn passkey taps into every approval for a request of its choice; an eligible user must still " +
		"make the request"
}
