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
		env.Term.Result("auditors: a compromised %s could do all that an auditor may, as anybody in %s", doc.IssuerOf(group), group)
	}
}
