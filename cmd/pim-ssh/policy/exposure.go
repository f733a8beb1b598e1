package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// exposures returns what each compromised provider could do to each role.
func exposures(doc *policy.Document) []policyfile.Exposure {
	var all []policyfile.Exposure
	for _, role := range slices.Sorted(maps.Keys(doc.Roles)) {
		all = append(all, policyfile.Exposures(doc, role)...)
	}
	return all
}

// printExposures says what compromised providers could do, if the policy has any.
func printExposures(env *cli.Env, doc *policy.Document) {
	var untouched []statement.RoleName
	for _, role := range slices.Sorted(maps.Keys(doc.Roles)) {
		lines := policyfile.ExposureLines(doc, role)
		for _, line := range lines {
			env.Term.Result("%s: %s", role, line)
		}
		if len(lines) == 0 {
			untouched = append(untouched, role)
		}
	}
	if len(untouched) > 0 && len(doc.Issuers) > 0 {
		env.Term.Result("%s: %s", someOf(cli.Strings(untouched)), policyfile.NoExposure)
	}
	for _, group := range doc.AuditorGroups {
		env.Term.Result("auditors: a compromised %s could act as an auditor by impersonating any member of %s", doc.IssuerOf(group), group)
	}
}

// pageExposures returns what a compromised page could do to each role, if the policy has one.
func pageExposures(doc *policy.Document) (all []policyfile.PageExposure) {
	if doc.Page == "" {
		return nil
	}
	for _, role := range slices.Sorted(maps.Keys(doc.Roles)) {
		all = append(all, policyfile.PageExposureOf(doc, role))
	}
	return all
}

func printPageExposures(env *cli.Env, doc *policy.Document) {
	var untouched []statement.RoleName
	for _, e := range pageExposures(doc) {
		if e.Passkeys == 0 {
			untouched = append(untouched, e.Role)
			continue
		}
		for _, line := range e.Lines {
			env.Term.Result("%s: %s", e.Role, line)
		}
	}
	if len(untouched) > 0 {
		env.Term.Result("%s: %s", someOf(cli.Strings(untouched)), policyfile.PageApprovesNothing)
	}
	if doc.Page != "" {
		env.Term.Result("all roles: %s", policyfile.PageDenies)
	}
}
