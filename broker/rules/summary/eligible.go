package summary

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// EligibleByProvider returns the directory groups and workload identities that are eligible for a role now or later,
// sorted. Document.EligiblePeople leaves them out.
func EligibleByProvider(doc *policy.Document, name statement.RoleName, now statement.Time) []policy.Name {
	names := lists.SortedSet(policy.EligibleNames(doc.Roles[name], now))
	return slices.DeleteFunc(names, func(n policy.Name) bool { return doc.IssuerOf(n) == "" })
}

// EligibleGroups returns a role's eligible SSO groups at the identity providers where a user has an account.
func EligibleGroups(doc *policy.Document, name statement.RoleName, user statement.Person, now statement.Time) []policy.Name {
	return doc.PossibleGroups(user, EligibleByProvider(doc, name, now))
}

// NotReviewed returns a note that lists the groups and workload identities that a role's eligibility review does not
// cover, and where to review them. It returns "" if there are none.
func NotReviewed(doc *policy.Document, name statement.RoleName, now statement.Time) string {
	all := EligibleByProvider(doc, name, now)
	var parts []string
	if groups := policy.DirectoryGroups(all); len(groups) > 0 {
		parts = append(parts, Some(groups, ", ")+" (review the members in the identity provider)")
	}
	isGroup := func(n policy.Name) bool { _, is := n.Issuer(); return is }
	if machines := slices.DeleteFunc(all, isGroup); len(machines) > 0 {
		parts = append(parts, Some(machines, ", ")+" (review them under machines in policy.yaml)")
	}
	if len(parts) == 0 {
		return ""
	}
	return "not reviewed here: " + strings.Join(parts, " and ")
}
