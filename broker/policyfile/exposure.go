package policyfile

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/exposure"
	"pim-ssh/broker/statement"
)

// Exposure describes how an attacker who controls one identity provider could abuse one role. `policy check` and
// `explain` print it with -o json.
type Exposure struct {
	Role              statement.RoleName   `json:"role"`
	Issuer            statement.IssuerName `json:"issuer"`
	exposure.Provider `json:",embed"`
	Text              string `json:"says"` // "a compromised corp could obtain this role alone"
}

// NoExposure is the text to show if the policy has identity providers, but ExposureLines finds no way for them to abuse
// a role.
const NoExposure = "a compromised identity provider could do nothing"

// Exposures returns what each identity provider could do to a role if compromised, sorted by provider. It covers the
// providers that the role depends on, and ignores expired eligibility.
func Exposures(doc *policy.Document, name statement.RoleName, now statement.Time) (all []Exposure) {
	a := exposure.Of(doc, now)
	byIssuer := a.Providers(name)
	for _, issuer := range lists.SortedKeys(byIssuer) {
		p := byIssuer[issuer]
		as := signedInNames(doc, a.RequestsAs(name, issuer), "any member of ")
		text := providerText(p, "request it as "+strings.Join(as, " or "))
		if p.FakesMFA && !p.Opens && (p.Asks || p.Approves || p.Reviews) {
			text += "; it could also fake the MFA of listed users"
		}
		all = append(all, Exposure{name, issuer, p, compromised(a, issuer) + " could " + text})
	}
	return all
}

// ExposureLines returns sentences that describe how compromised identity providers could abuse a role. They cover using
// the role directly or indirectly, reviewing its emergency grants as an auditor, and posing as one of its pool hosts.
func ExposureLines(doc *policy.Document, name statement.RoleName, now statement.Time) (lines []string) {
	for _, e := range Exposures(doc, name, now) {
		lines = append(lines, e.Text)
	}
	for _, e := range IndirectExposures(doc, name, now) {
		lines = append(lines, e.Text)
	}

	a := exposure.Of(doc, now)
	if doc.Roles[name].Emergency {
		for _, e := range a.Auditors() {
			lines = append(lines, compromised(a, e.Issuer)+" could review its emergency grants as an auditor")
		}
	}
	for _, e := range a.Pools() {
		if slices.Contains(e.Roles, name) {
			lines = append(lines, fmt.Sprintf("%s could pose as a host in pool %s", compromised(a, e.Issuer), e.Pool))
		}
	}
	return lines
}

// compromised returns the start of a sentence about an identity provider, such as "a compromised corp".
func compromised(a exposure.Analysis, issuer statement.IssuerName) string {
	others := a.SharingKeys(issuer)
	return "a compromised " + string(issuer) + when(len(others) > 0, ", whose keys also sign for "+list(others)+",")
}

func providerText(p exposure.Provider, asks string) string {
	switch {
	case p.Opens:
		return "obtain this role alone"
	case p.Asks && p.ApprovesAll:
		return asks + ", or give every approval for someone else's request"
	case p.Asks && p.Approves:
		return asks + ", and give some of the approvals; someone else must give the rest"
	case p.Asks:
		return asks + "; someone else must still approve"
	case p.ApprovesAll:
		return "give every approval; someone else must still request it"
	case p.Approves:
		return "give some of the approvals; someone else must request it and give the rest"
	case p.Reviews:
		return "review and revoke its emergency grants; it could not request it"
	case p.FakesMFA:
		return "lock users out or fake their MFA; it could neither request nor approve"
	case p.LocksOut:
		return "lock users out; it could neither request nor approve"
	}
	return "neither request nor approve it"
}

// AuditorExposure describes how an attacker who controls an identity provider could gain an auditor's rights. `policy
// check` prints it with -o json.
type AuditorExposure struct {
	exposure.Auditor `json:",embed"`
	Text             string `json:"says"`
}

// AuditorExposures returns the identity providers that could gain an auditor's rights if they were compromised.
func AuditorExposures(doc *policy.Document, now statement.Time) (all []AuditorExposure) {
	a := exposure.Of(doc, now)
	for _, e := range a.Auditors() {
		ways := slices.Concat(each("impersonating any member of ", e.Groups), each("obtaining the role ", e.Roles))
		all = append(all, AuditorExposure{e, compromised(a, e.Issuer) + " could act as an auditor by " +
			strings.Join(ways, " or ")})
	}
	return all
}

// PoolExposure is what a compromised provider could do to a pool. `policy check` prints it with -o json.
type PoolExposure struct {
	exposure.Pool `json:",embed"`
	Text          string `json:"says"`
}

// PoolExposures returns the host pools in which a compromised identity provider could enrol machines of its own.
func PoolExposures(doc *policy.Document) (all []PoolExposure) {
	a := exposure.Of(doc, 0)
	for _, e := range a.Pools() {
		text := fmt.Sprintf("%s could enrol its own machines as %s", compromised(a, e.Issuer), doc.Pools[e.Pool].Names)
		text += when(len(e.Roles) > 0, ", and receive the logins for "+someRoles(e.Roles))
		all = append(all, PoolExposure{e, text})
	}
	return all
}

// theRoles writes "the role a" or "the roles a, b".
func theRoles(roles []statement.RoleName) string {
	return "the role" + when(len(roles) > 1, "s") + " " + list(roles)
}

// someRoles names the roles if there are only a few, and otherwise gives their number.
func someRoles(roles []statement.RoleName) string {
	const maxNamed = 4
	if len(roles) > maxNamed {
		return text.Count(len(roles), "role")
	}
	return theRoles(roles)
}

// signedInNames describes the workload identities and SSO groups in a list of names, sorted. A workload appears as
// "workload identity NAME", and a group as its name with the given prefix.
func signedInNames(doc *policy.Document, names []policy.Name, prefix string) []string {
	words := each(prefix, policy.DirectoryGroups(names))
	for _, name := range names {
		if _, is := doc.Machines[statement.Person(name)]; is {
			words = append(words, "workload identity "+string(name))
		}
	}
	return lists.SortedSet(words)
}
