package client

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// This file explains why an SSO session does not meet a role's requirements, and finds users who can never meet them.

// FactorAdvice describes the claims that an identity provider's token needs in order to prove MFA.
func (c *Client) FactorAdvice(name statement.IssuerName) string {
	wanted := c.chain.Current().Issuers[name].SecondFactor
	if len(wanted) == 0 {
		return fmt.Sprintf("the policy does not set second_factor for %s", name)
	}
	var each []string
	for _, claim := range lists.SortedKeys(wanted) {
		each = append(each, fmt.Sprintf("the claim %s with %s", claim, strings.Join(wanted[claim], " or ")))
	}
	return fmt.Sprintf("%s must send %s", name, strings.Join(each, ", or "))
}

func (c *Client) withoutFactor(role statement.RoleName, need SignInNeed) error {
	refusal := broker.Refuse(broker.Denied, "sign-in-without-factor", role)
	refusal.Msg += ", but your SSO token does not show MFA: " + c.FactorAdvice(need.Issuer)
	err := c.needSignIn(refusal, need)
	refusal.Hint += "; if you are not prompted for MFA, tell the identity provider's administrator"
	return err
}

// canMeetDemands reports whether a user who is listed in the policy could meet a role's SSO requirements. A role may
// require a login at a certain identity provider, or MFA at a provider. The policy must then list an account (subject)
// for the user at such a provider.
func canMeetDemands(doc *policy.Document, person statement.Person, role policy.Role, factor policy.FactorKind) bool {
	asFactor := factor == policy.SignInFactor
	for issuer, subject := range doc.People[person].Subjects {
		if subject != "" && (role.SignIn == "" || role.SignIn == issuer) && (!asFactor || len(doc.Issuers[issuer].SecondFactor) > 0) {
			return true
		}
	}
	return role.SignIn == "" && !asFactor
}

// possibleNeeds returns a copy of the missing approvals that omits approvers who cannot meet the role's SSO
// requirements.
func possibleNeeds(doc *policy.Document, name statement.RoleName, needs []broker.Need) []broker.Need {
	role := doc.Roles[name]
	possible := slices.Clone(needs)
	for i, need := range needs {
		possible[i].From = lists.Keep(need.From, func(p statement.Person) bool {
			return canMeetDemands(doc, p, role, role.Factors.Approve)
		})
	}
	return possible
}
