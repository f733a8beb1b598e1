package policyfile

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Exposure is what one compromised provider could do to one role. `policy check` and `explain` print it with -o json.
type Exposure struct {
	Role            statement.RoleName   `json:"role"`
	Issuer          statement.IssuerName `json:"issuer"`
	policy.Exposure `json:",embed"`
	Text            string `json:"says"` // "a compromised corp could open this role alone"
}

// NoExposure is what to say of a role that rests on no provider, in a policy that has some.
const NoExposure = "a compromised identity provider could do nothing"

// Exposures returns what each provider that a role rests on could do to it, sorted by issuer.
func Exposures(doc *policy.Document, name statement.RoleName) []Exposure {
	var all []Exposure
	byIssuer := doc.Exposure(name)
	for _, issuer := range slices.Sorted(maps.Keys(byIssuer)) {
		e := byIssuer[issuer]
		all = append(all, Exposure{name, issuer, e, exposureText(doc, doc.Roles[name], issuer, e)})
	}
	return all
}

// ExposureLines returns the sentences of Exposures. A role that rests on no provider has none.
func ExposureLines(doc *policy.Document, name statement.RoleName) []string {
	var lines []string
	for _, e := range Exposures(doc, name) {
		lines = append(lines, e.Text)
	}
	return lines
}

func exposureText(doc *policy.Document, role policy.Role, issuer statement.IssuerName, e policy.Exposure) string {
	could := fmt.Sprintf("a compromised %s could ", issuer)
	askers := slices.DeleteFunc(role.AskerNames(), func(n policy.Name) bool { return doc.IssuerOf(n) != issuer })
	asks := "request it as " + strings.Join(signedInNames(doc, askers, "any member of "), " or ")
	switch {
	case e.Opens:
		return could + "obtain this role alone"
	case e.Asks && e.Approves:
		return could + asks + ", and give some of the approvals; someone else must give the rest"
	case e.Asks:
		return could + asks + "; someone else must still approve"
	case e.Approves && approvesAlone(doc, role, issuer):
		return could + "give every approval; someone else must still request it"
	case e.Approves:
		return could + "give some of the approvals; someone else must request it and give the rest"
	case usesFactor(role, policy.SignInFactor):
		return could + "lock users out or fake their MFA; it could neither request nor approve"
	}
	return could + "lock users out; it could neither request nor approve"
}

// approvesAlone reports whether groups of an issuer can fill every part of a role's quorum.
func approvesAlone(doc *policy.Document, role policy.Role, issuer statement.IssuerName) bool {
	among := func(names []policy.Name) bool {
		return slices.ContainsFunc(names, func(n policy.Name) bool { return doc.IssuerOf(n) == issuer })
	}
	return slices.ContainsFunc(role.Fallback, func(f policy.Fallback) bool { return among(f.From) }) ||
		!slices.ContainsFunc(role.Quorum(), func(part policy.Part) bool { return !among(part.From) })
}

// signedInNames returns in words those of the names that a provider speaks for, sorted: "machine deploy", and each
// directory group after a prefix.
func signedInNames(doc *policy.Document, names []policy.Name, prefix string) []string {
	words := each(prefix, policy.DirectoryGroups(names))
	for _, name := range names {
		if _, is := doc.Machines[statement.Person(name)]; is {
			words = append(words, "workload identity "+string(name))
		}
	}
	slices.Sort(words)
	return slices.Compact(words)
}
