package lint

import (
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// signIns warns of surprising effects in a role that relies on an identity provider.
func (l *linter) signIns(path []string, name statement.RoleName) {
	role := l.doc.Roles[name]
	openers := openersOf(l.doc, name)
	for _, issuer := range role.Trusts {
		if !slices.Contains(openers, issuer) && !l.exposure.Providers(name)[issuer].Opens {
			l.warn(below(path, "trusts", string(issuer)), "has no effect now, but would let a later revision expose "+
				"this role to %s without an error: remove it", issuer)
		} else if how := givesRoot(role); how != "" {
			l.warn(below(path, "trusts", string(issuer)), "lets anyone who controls %s become root on %s through %s; "+
				"such access can outlive the grant and affects every other role on those hosts",
				issuer, role.Hosts.Describe(), how)
		} else if role.OwnAccount != policy.OwnAccountNone {
			l.warn(below(path, "trusts", string(issuer)), "lets anyone who controls %s log in to the account of any "+
				"of its users, with all of that account's privileges on %s",
				issuer, role.Hosts.Describe())
		}
	}

	l.untrustedOpeners(path, name)
	l.shortSignIns(path, name)
	l.withoutSignInFactor(below(path, "eligible"), role.Factors.Ask, role.RequesterNames(), "request it")
	l.withoutSignInFactor(below(path, "approvals"), role.Factors.Approve, role.ApproverNames(), "approve it")

	needsProvider := role.SignIn != "" || role.Factors.Ask == policy.SignInFactor || len(l.doc.Members(role.AskerNames())) == 0
	if role.Emergency && needsProvider {
		l.warn(below(path, "emergency"), "requires SSO, so it cannot be used while the identity provider is down: "+
			"let some users request it with only a key listed in the policy")
	}
	l.partialReview(below(path, "review"), role)
}

// untrustedOpeners warns if a compromised identity provider could obtain a role without anyone's help, and the role's
// "trusts" list does not accept that risk.
//
// Document.Check already refuses most such roles. This warning covers a case that Check misses: the policy lists the
// same signing keys under several provider names, so one provider can act as another.
func (l *linter) untrustedOpeners(path []string, name statement.RoleName) {
	providers := l.exposure.Providers(name)
	for _, issuer := range lists.SortedKeys(providers) {
		if providers[issuer].Opens && !slices.Contains(l.doc.Roles[name].Trusts, issuer) {
			l.warn(below(path, "trusts"), "does not list %s, but anyone who controls it could obtain this role alone, "+
				"because its keys also sign for another identity provider: require approval from users listed in the "+
				"policy, or accept the risk by adding it", issuer)
		}
	}
}

// partialReview warns if a role has a periodic access review, and SSO groups or workload identities may request the
// role. The review leaves those out, because it covers only users who are listed in the policy.
func (l *linter) partialReview(path []string, role policy.Role) {
	var left []string
	for _, name := range lists.SortedSet(role.AskerNames()) {
		if _, isGroup := name.Issuer(); isGroup {
			left = append(left, string(name)+" at the identity provider")
		} else if l.doc.IssuerOf(name) != "" {
			left = append(left, string(name)+" under machines")
		}
	}

	switch {
	case role.Review == nil || len(left) == 0:
	case len(l.doc.Members(role.AskerNames())) == 0:
		l.warn(path, "covers no users, because no user listed in the policy is eligible: review %s", strings.Join(left, ", "))
	default:
		l.warn(path, "covers only users listed in the policy: also review %s", strings.Join(left, ", "))
	}
}

// openersOf returns, sorted, the identity providers that could obtain a role without anyone's help if they were
// compromised. Document.Check requires the role to accept that risk by naming them in its "trusts" list.
func openersOf(doc *policy.Document, name statement.RoleName) []statement.IssuerName {
	exposure := doc.Exposure(name)
	maps.DeleteFunc(exposure, func(_ statement.IssuerName, e policy.Exposure) bool { return !e.Opens })
	return lists.SortedKeys(exposure)
}

// givesRoot describes how a role's holder can become root, or returns "" if no way is known.
func givesRoot(role policy.Role) string {
	if slices.Contains(role.Accounts, "root") {
		return "a root login"
	}
	for _, rule := range role.Sudo {
		for _, command := range rule.Commands {
			if rule.As == "root" && allowsAnyCommand(command) {
				return "sudo " + string(command)
			}
		}
	}
	for _, group := range role.Groups {
		if policy.RootEquivalent(group) != "" {
			return "the group " + string(group)
		}
	}
	return ""
}

// shortSignIns warns if an SSO session or token is too short for the role's longest grant. A grant cannot outlast the
// session. The requester's session must therefore last through both the wait for approvals and the grant itself.
func (l *linter) shortSignIns(path []string, name statement.RoleName) {
	role := l.doc.Roles[name]
	check := func(what string, lasts statement.Seconds, waits bool) {
		switch {
		case lasts < role.Longest:
			l.warn(below(path, "longest"), "can never be reached with %s, which lasts %s: lower longest, or raise lasts", what,
				lasts.TextInOneUnit())
		case waits && !role.NeedsNoApproval() && lasts < role.Pending+role.Longest:
			l.warn(below(path, "pending"), "is %s, but %s lasts %s, so an approval after more than %s gives a "+
				"shorter grant or none: lower pending, or raise lasts",
				role.Pending.TextInOneUnit(), what, lasts.TextInOneUnit(), (lasts - role.Longest).Text())
		}
	}

	for _, issuer := range lists.SortedKeys(l.doc.Exposure(name)) {
		isItsGroup := func(n policy.Name) bool { return l.doc.IssuerOf(n) == issuer }
		entry := l.doc.Issuers[issuer]
		needed := func(names []policy.Name, factor policy.FactorKind) bool {
			return slices.ContainsFunc(policy.DirectoryGroups(names), isItsGroup) || (len(l.doc.Members(names)) > 0 &&
				(role.SignIn == issuer || (factor == policy.SignInFactor && len(entry.SecondFactor) > 0)))
		}
		if needed(role.AskerNames(), role.Factors.Ask) || needed(role.ApproverNames(), role.Factors.Approve) {
			check("an SSO session at "+string(issuer), entry.Lasts, needed(role.RequesterNames(), role.Factors.Ask))
		}
	}

	for _, asker := range lists.SortedSet(role.AskerNames()) {
		if m, is := l.doc.Machines[statement.Person(asker)]; is {
			check("a token of "+string(asker), m.Lasts, slices.Contains(role.RequesterNames(), asker))
		}
	}
}

// withoutSignInFactor warns about users who cannot meet a role's requirement of an SSO login with MFA. A user listed in
// the policy can meet it only if the policy has their subject (user ID) at an identity provider that reports MFA.
func (l *linter) withoutSignInFactor(path []string, factor policy.FactorKind, names []policy.Name, what string) {
	if factor != policy.SignInFactor {
		return
	}
	people := l.doc.FindMembers(names, mostNames, func(person statement.Person) bool {
		for issuer, subject := range l.doc.People[person].Subjects {
			if subject != "" && len(l.doc.Issuers[issuer].SecondFactor) > 0 {
				return false
			}
		}
		return true
	})
	if len(people) > 0 {
		l.warn(path, "requires SSO with MFA, so users without subjects, such as %s, cannot %s", list(people), what)
	}
}
