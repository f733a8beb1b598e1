package policyfile

import (
	"fmt"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/exposure"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/statement"
)

// IndirectExposure describes an indirect way for a compromised identity provider to get the access that a role gives.
// Either a second compromised provider helps (With), or another role gives some of the same access (Through). `policy
// check` prints it with -o json.
type IndirectExposure struct {
	Role    statement.RoleName   `json:"role"`
	Issuer  statement.IssuerName `json:"issuer"`
	With    statement.IssuerName `json:"with,omitzero"`
	Through statement.RoleName   `json:"through,omitzero"`
	Text    string               `json:"says"`
}

// IndirectExposures returns the ways in which a compromised identity provider could get a role's access through another
// role, or with a second provider's help. It ignores eligibility that has already expired.
func IndirectExposures(doc *policy.Document, name statement.RoleName, now statement.Time) (all []IndirectExposure) {
	a := exposure.Of(doc, now)
	for _, issuer := range lists.SortedKeys(doc.Issuers) {
		for _, other := range a.Neighbours(name, issuer) {
			if access := sharedAccess(doc.Roles[name], doc.Roles[other]); access != "" {
				all = append(all, IndirectExposure{Role: name, Issuer: issuer, Through: other, Text: fmt.Sprintf(
					"%s could use the role %s to %s on some of the same hosts", compromised(a, issuer), other, access)})
			}
		}
	}
	for _, pair := range a.Pairs(name) {
		all = append(all, IndirectExposure{Role: name, Issuer: pair[0], With: pair[1],
			Text: compromised(a, pair[0]) + " and " + compromised(a, pair[1]) + " could obtain this role together"})
	}
	return all
}

// sharedAccess describes the overlap between two roles: what a holder of "other" can do to get access that "role"
// gives. An example is "log in as postgres". It returns only the most dangerous overlap, or "" if there is none.
func sharedAccess(role, other policy.Role) string {
	if lint.GivesRoot(other) {
		return "become root"
	}
	accounts := slices.Concat(role.Accounts, sudoAccounts(role))
	if shared := inBoth(other.Accounts, accounts); len(shared) > 0 {
		return "log in as " + list(shared)
	}
	if shared := inBoth(sudoAccounts(other), accounts); len(shared) > 0 {
		return "run commands as " + list(shared)
	}
	if other.OwnAccount != policy.OwnAccountNone && usesSSOAccounts(role) {
		return "log in as an SSO user who holds this role"
	}
	shared := inBoth(other.Groups, role.Groups)
	return when(len(shared) > 0, "act as a member of "+list(shared))
}

// usesSSOAccounts reports whether a role gives logins or privileges to the personal Unix accounts of SSO users. A
// compromised identity provider could take over such an account, because the account's name comes from the provider's
// token. The accounts of users who are listed in the policy are not at risk, because a token may not name them.
func usesSSOAccounts(role policy.Role) bool {
	usesOwn := role.OwnAccount != policy.OwnAccountNone || len(role.Groups) > 0 || (len(role.Sudo) > 0 && role.SudoFrom == "")
	return usesOwn && len(policy.DirectoryGroups(role.AskerNames())) > 0
}

func sudoAccounts(role policy.Role) (accounts []statement.Account) {
	for _, rule := range role.Sudo {
		accounts = append(accounts, rule.As)
	}
	return accounts
}

func inBoth[T comparable](a, b []T) []T {
	return lists.Keep(a, func(item T) bool { return slices.Contains(b, item) })
}
