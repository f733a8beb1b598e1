package lint

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// privilege is one thing that a role gives: a login as an account, or a command run as it.
type privilege struct {
	account statement.Account
	command policy.Command // empty for a login
}

func (p privilege) String() string {
	if p.command == "" {
		return "logging in as " + string(p.account)
	}
	return fmt.Sprintf("%s as %s", p.command, p.account)
}

func comparePrivileges(a, b privilege) int {
	return cmp.Or(cmp.Compare(a.account, b.account), cmp.Compare(a.command, b.command))
}

// source is a role that gives a privilege, with the approvals and MFA that it requires.
type source struct {
	name    statement.RoleName
	slots   int
	factor  policy.FactorKind
	openers []statement.IssuerName // identity providers that, if compromised, could obtain the role without help
}

// weaker reports whether the role needs fewer approvals than the other role, or the same number and weaker MFA.
func (g source) weaker(than source) bool {
	return g.slots < than.slots || (g.slots == than.slots && than.factor.StrongerThan(g.factor))
}

// furtherOpener looks for an identity provider that g's role trusts more than the other role does. If that provider
// were compromised, it could obtain g's role without help, but not the other role. The result is "" if there is no such
// provider.
func (g source) furtherOpener(than source) statement.IssuerName {
	for _, issuer := range g.openers {
		if !slices.Contains(than.openers, issuer) {
			return issuer
		}
	}
	return ""
}

// requirement describes what the role needs: "2 approvals and a totp code".
func (g source) requirement() string {
	needs := fmt.Sprintf("%d approvals", g.slots)
	switch g.slots {
	case 0:
		needs = "no approval"
	case 1:
		needs = "1 approval"
	}
	if g.factor != policy.NoFactor {
		needs += " and " + describeFactor(g.factor)
	}
	return needs
}

// maxOverlaps limits the number of warnings that one role is weaker than another. If there are this many, they have a
// common cause, and listing more would not help.
const maxOverlaps = 100

// weakerRoles warns if users can bypass a strict role by requesting a weaker role that gives the same access on some of
// the same hosts. A role is weaker if it needs fewer approvals, needs weaker MFA, or puts more trust in an identity
// provider.
//
// Emergency roles get no warning, because they are meant as a bypass, and using them raises an alert.
func (l *linter) weakerRoles() {
	providers := sources(l.doc)
	reported := map[[2]statement.RoleName]bool{}
	for _, p := range slices.SortedFunc(maps.Keys(providers), comparePrivileges) {
		// Collect the roles that give the privilege p. Include those that give it implicitly, by allowing all sudo
		// commands as p's account, or a login to that account.
		all := slices.Concat(providers[p], providers[privilege{p.account, policy.All}], providers[privilege{p.account, ""}])
		for _, weak := range all {
			l.weakerRole(p, weak, providers[p], reported)
		}
		if len(reported) > maxOverlaps {
			return
		}
	}
}

// weakerRole warns if the role "weak" is easier to obtain than one of the roles in "providers", which all give the
// privilege p. It warns only once for each pair of roles.
func (l *linter) weakerRole(p privilege, weak source, providers []source,
	reported map[[2]statement.RoleName]bool) {
	for _, strong := range providers {
		pair := [2]statement.RoleName{weak.name, strong.name}
		opener := weak.furtherOpener(strong)
		if (!weak.weaker(strong) && opener == "") || reported[pair] ||
			!l.doc.Roles[weak.name].Hosts.MayOverlap(l.doc.Roles[strong.name].Hosts) {
			continue
		}
		reported[pair] = true
		if len(reported) > maxOverlaps {
			return
		}

		if opener != "" {
			l.warn([]string{"roles", string(weak.name), "trusts", string(opener)}, "lets %s alone grant %s, but %s "+
				"does not trust %[1]s for that on some of the same hosts: give this role a separate account",
				opener, p, strong.name)
			continue
		}
		l.warn([]string{"roles", string(weak.name), "approvals"}, "requires %s for %s, but %s requires %s for the "+
			"same access on some of the same hosts",
			weak.requirement(), p, strong.name, strong.requirement())
	}
}

func sources(d *policy.Document) map[privilege][]source {
	providers := map[privilege][]source{}
	for _, name := range lists.SortedKeys(d.Roles) {
		role := d.Roles[name]
		if role.Emergency {
			continue
		}
		one := source{name, policy.Slots(role.Quorum()), role.Factors.Ask, openersOf(d, name)}
		for _, account := range role.Accounts {
			providers[privilege{account, ""}] = append(providers[privilege{account, ""}], one)
		}
		for _, rule := range role.Sudo {
			for _, command := range rule.Commands {
				providers[privilege{rule.As, command}] = append(providers[privilege{rule.As, command}], one)
			}
		}
	}
	return providers
}
