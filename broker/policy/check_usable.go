package policy

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

// This file refuses settings that nobody could satisfy, or that have no effect. These checks are not needed for
// security: such a policy could lock users out, but would give nobody extra access.

// checkReachable reports each requester who could never get enough approvals. It first picks a set of approvers that
// satisfies the quorum. It then tries again without each picked user, who could not approve their own request. Other
// requesters need no test, because the first set works for them.
func (c *checker) checkReachable(path []string, role Role, parts []Part) {
	at := below(path, "count")
	with := ""
	able := anybody
	if role.Factors.Approve == SecurityKey {
		at = beside(path, "second_factor")
		with = " with security keys"
		able = c.doc.HasSecurityKey
	}

	fits := func(person statement.Person, part Part) bool {
		return able(person) && c.doc.includes(part.From, person)
	}
	approvers := c.candidates(parts, able)
	m := fill(parts, approvers, fits)
	if m.filled < Slots(parts) {
		c.report(at, "requires %s from different users%s, but at most %d can be given", text.Count(Slots(parts), "approval"),
			with, m.filled)
		return
	}

	for _, asker := range m.holders() {
		if !c.doc.mayRequest(asker, role) {
			continue
		}
		others := lists.Without(approvers, asker)
		if most := Filled(parts, others, fits); most < Slots(parts) {
			c.report(at, "requires %s from different users%s, but when %s is the requester, at most %d can be given",
				text.Count(Slots(parts), "approval"), with, asker, most)
		}
	}
}

// candidates picks a small sample of approvers, so that checking a quorum stays fast even with large groups. If the
// role needs N approvals in total, it picks up to N+1 approvers from each part of the quorum.
//
// This sample can satisfy the quorum whenever the full set of approvers can. The extra approver covers the case that
// one of the sample is the requester, who cannot approve.
func (c *checker) candidates(parts []Part, able func(statement.Person) bool) []statement.Person {
	var all []statement.Person
	for _, part := range parts {
		all = append(all, c.doc.FindMembers(part.From, Slots(parts)+1, able)...)
	}
	return lists.SortedSet(all)
}

// mayRequest reports whether the user may request the role subject to approval. It ignores the role's Active list,
// whose members need no approval.
func (d *Document) mayRequest(person statement.Person, role Role) bool {
	return d.includes(role.Eligible, person) || len(d.eligibilitiesOf(role.Dated, person)) > 0
}

// holders returns the users who are assigned to one of the quorum's required approvals, sorted.
func (m *matching) holders() []statement.Person {
	var holders []statement.Person
	for _, person := range m.taken {
		if person != nobody {
			holders = append(holders, m.people[person])
		}
	}
	return slices.Sorted(slices.Values(holders))
}

func (c *checker) checkSecurityKeys(path []string, role Role, do string) {
	// Consider only users whose keys the policy lists. SSO groups and workload identities are checked in checkTrusts.
	names := slices.DeleteFunc(role.RequesterNames(), func(n Name) bool { return c.doc.IssuerOf(n) != "" })
	if len(names) > 0 && len(c.doc.FindMembers(names, 1, c.doc.HasSecurityKey)) == 0 {
		c.report(path, "requires a security key, but no user who may %s has one: add their sk- keys under people%s", do,
			map[bool]string{true: ", or set plain_key: true"}[role.NeedsNoApproval()])
	}
}

func (c *checker) checkReason(path []string, role Role) {
	if role.ReasonLeast < 0 || role.ReasonLeast > statement.MaxReason/4 {
		c.report(path, "must be 1 to %d characters", statement.MaxReason/4)
	}
}

func (c *checker) checkApproverReason(path []string, role Role) {
	if role.ApproverReason && role.NeedsNoApproval() {
		c.report(path, "has no effect, because the role is granted without approval")
	}
}

func (c *checker) checkEmergency(path []string, role Role) {
	if role.Emergency && role.Approvals.None {
		c.report(path, "requires approvals: the approvers review each emergency grant afterwards")
	}
}

func (c *checker) checkCommandsOnly(path []string, role Role) {
	switch {
	case !role.CommandsOnly:
	case role.NeedsNoApproval() || len(role.Active) > 0:
		c.report(path, "cannot be combined with approvals: none, active or emergency: a command that nobody reads is as good as a shell")
	case len(role.Accounts) == 0:
		c.report(path, "requires accounts, because a command runs in one of them")
	case role.OwnAccount != OwnAccountNone || len(role.Sudo)+len(role.Groups)+len(role.Permit) > 0 || role.ByLabel:
		c.report(path, "a command gets no own_account, sudo, groups, permit or by_label: move those to a separate role")
	}
}

func (c *checker) checkPlainKey(path []string, role Role) {
	if role.PlainKey && !role.NeedsNoApproval() {
		c.report(path, "only applies to roles that are granted without approval")
	}
}

func (c *checker) checkDefault(path []string, role Role) {
	if role.Default < 1 || role.Default > role.Longest {
		c.report(path, "must be between 1s and longest")
	}
}

func (c *checker) checkRootEquivalent(path []string, role Role) {
	if role.RootEquivalent && !slices.ContainsFunc(role.Groups, func(g UnixGroup) bool { return RootEquivalent(g) != "" }) {
		c.report(path, "has no effect, because none of the role's groups is equivalent to root: remove it")
	}
}

// checkSignIn checks that all requesters and approvers of a role with sign_in can log in at that identity provider.
func (c *checker) checkSignIn(path []string, role Role) {
	if role.SignIn == "" || !c.checkIssuerOfPeople(path, role.SignIn) {
		return
	}
	for _, person := range c.doc.Members(role.Names()) {
		if c.doc.People[person].Subjects[role.SignIn] == "" {
			c.report(path, "%s cannot log in with SSO: add subjects: {%s: …} to the user (ask the directory's "+
				"administrator for it)",
				person, role.SignIn)
			return
		}
	}

	for _, issuer := range issuersOfGroups(role.Names()) {
		if issuer != role.SignIn {
			c.report(path, "the role also lists groups of %s, whose users cannot log in at %s", issuer, role.SignIn)
		}
	}
}

// checkSignedInFactor refuses an MFA method that an SSO group or workload identity in names could never use.
func (c *checker) checkSignedInFactor(path []string, kind FactorKind, names []Name) {
	for _, name := range names {
		issuer, inDirectory := name.Issuer()
		switch {
		case kind == NoFactor || c.doc.IssuerOf(name) == "":
		case !inDirectory:
			c.report(path, "workload identity %s cannot use MFA: list it under active, or give it a separate role", name)
		case kind != SignInFactor:
			c.report(path, "%s only works for users listed in the policy, but the role lists %s: use sign-in instead", kind, name)
		case len(c.doc.Issuers[issuer].SecondFactor) == 0:
			c.report(path, "identity provider %s has no claim that indicates MFA: set second_factor for it under "+
				"issuers, such as {amr: [mfa]}", issuer)
		}
	}
}

// checkProviderReportsMFA refuses "second_factor: sign-in" if no identity provider is configured to report MFA.
func (c *checker) checkProviderReportsMFA(path []string) {
	c.checkVersion(path, 5)
	for _, issuer := range c.doc.Issuers {
		if len(issuer.SecondFactor) > 0 {
			return
		}
	}
	c.report(path, "sign-in requires an entry under issuers that sets second_factor, such as {amr: [mfa]}")
}

func (c *checker) checkAdminFactors() {
	d := c.doc
	path := at("stewards", "second_factor")
	if able := d.countSecurityKeys(d.Stewards.People); c.checkAdminFactor(path, d.Stewards.SecondFactor) && able < d.Stewards.Threshold {
		c.report(path, "requires a security key, but only %d of the %d required stewards have one, so the policy could "+
			"never be changed again: add their sk- keys under people", able, d.Stewards.Threshold)
	}
	path = at("operator_second_factor")
	if c.checkAdminFactor(path, d.OperatorSecondFactor) && d.countSecurityKeys(d.Admins(statement.Operator)) == 0 {
		c.report(path, "requires a security key, but no operator has one: add their sk- keys under people")
	}
}

// checkAdminFactor validates the MFA setting of stewards or operators, and reports whether it requires a security key.
func (c *checker) checkAdminFactor(path []string, factor FactorKind) bool {
	if factor == NoFactor {
		return false
	}
	c.checkVersion(path, adminFactorVersion)
	known := slices.Contains([]FactorKind{SecurityKey, SecurityKeyTouch}, factor)
	if !known {
		c.report(path, "unknown MFA method %q: use security-key or security-key-touch", factor)
	}
	return known
}

// countSecurityKeys returns how many of the users have a security key.
func (d *Document) countSecurityKeys(people []statement.Person) (n int) {
	for _, person := range people {
		if d.HasSecurityKey(person) {
			n++
		}
	}
	return n
}

// Dialable reports whether the address is a host name or an IP address with a port.
func Dialable(address string) bool {
	host, port, _ := strings.CutLast(address, ":")
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 ||
		strconv.FormatUint(number, 10) != port {
		return false
	}

	if inner, bracketed := strings.CutPrefix(host, "["); bracketed {
		ip, err := netip.ParseAddr(strings.TrimSuffix(inner, "]"))
		return err == nil && ip.Is6() && ip.Zone() == "" && host == "["+ip.String()+"]"
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Is4()
	}
	_, err := statement.ParseHostName(host)
	return err == nil
}
