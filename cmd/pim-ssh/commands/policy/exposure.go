package policy

import (
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
	"pim-ssh/cmd/pim-ssh/term"
)

// printExposures says what an attacker could do by compromising the policy's identity providers. It prints each
// sentence once, with all the roles that it applies to.
func printExposures(env *cli.Env, doc *policy.Document) {
	var sentences, untouched []string
	now := env.Clock()
	roles := map[string][]string{}
	for _, role := range cli.RoleNames(doc) {
		lines := policyfile.ExposureLines(doc, statement.RoleName(role), now)
		if len(lines) == 0 {
			untouched = append(untouched, role)
		}
		for _, line := range lines {
			if roles[line] == nil {
				sentences = append(sentences, line)
			}
			roles[line] = append(roles[line], role)
		}
	}

	for _, line := range sentences {
		for some := range slices.Chunk(roles[line], policyedit.MaxNamesPerLine) {
			env.Term.Result("%s: %s", strings.Join(some, ", "), line)
		}
	}
	if len(untouched) > 0 && len(doc.Issuers) > 0 {
		env.Term.Result("%s: %s", policyedit.JoinNames(untouched), policyfile.NoExposure)
	}

	for _, e := range policyfile.AuditorExposures(doc, now) {
		env.Term.Result("auditors: %s", e.Text)
	}
	for _, e := range policyfile.PoolExposures(doc) {
		env.Term.Result("pool %s: %s", e.Pool.Pool, e.Text)
	}
}

// pageExposures describes, for each role, what an attacker could do by compromising the mobile approval server. It
// returns nil if the policy has no such server (doc.Page).
func pageExposures(doc *policy.Document, now statement.Time) (all []policyfile.ApprovalServerExposure) {
	if doc.Page == "" {
		return nil
	}
	for _, role := range lists.SortedKeys(doc.Roles) {
		all = append(all, policyfile.ApprovalServerExposureOf(doc, role, now))
	}
	return all
}

func printPageExposures(env *cli.Env, doc *policy.Document) {
	var untouched, revocable []string
	for _, e := range pageExposures(doc, env.Clock()) {
		if e.Revokes {
			revocable = append(revocable, string(e.Role))
		}
		if e.Passkeys == 0 {
			untouched = append(untouched, string(e.Role))
			continue
		}
		for _, line := range e.Lines {
			env.Term.Result("%s: %s", e.Role, line)
		}
	}

	if len(untouched) > 0 {
		env.Term.Result("%s: %s", policyedit.JoinNames(untouched), policyfile.PageApprovesNothing)
	}
	if len(revocable) > 0 && len(revocable) == len(doc.Roles) {
		revocable = []string{"all roles"}
	}
	if len(revocable) > 0 {
		env.Term.Result("%s: %s", policyedit.JoinNames(revocable), policyfile.PageDenies)
	}

	hasPasskey := func(p policy.PersonEntry) bool { return len(p.Passkeys) > 0 }
	if slices.ContainsFunc(slices.Collect(maps.Values(doc.People)), hasPasskey) {
		env.Term.Result("all roles: %s", policyfile.PageReads)
		env.Term.Result("all roles: %s", policyfile.PageSigns)
	}
}

func printOperatorExposures(env *cli.Env, doc *policy.Document) {
	for _, line := range policyfile.OperatorLines(doc, env.Clock()) {
		who := "operator"
		if len(line.Operators) > 1 {
			who = "operators"
		}
		env.Term.Result("%s %s: %s", term.Cell{Text: who, OnTerminal: "among the keys of"},
			text.Join(line.Operators, ", "), line.Text)
	}
}
