package cli

import (
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/statement"
)

// CheckUser refuses a name that is not in the policy, and that none of its identity providers could give with these groups.
func CheckUser(doc *policy.Document, user statement.Person, groups []policy.Name) error {
	known := slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(doc.People)), maps.Keys(doc.Machines))))
	if _, err := statement.ParseAnyPerson(string(user)); err != nil || (!user.FromDirectory() && !slices.Contains(known, user)) {
		return Missing("pim-ssh user list", "no such user in the policy: %s%s", user, DidYouMean(string(user), Strings(known)))
	}
	if _, err := (policyfile.SignIn{Groups: groups}).Of(doc, user); err != nil {
		return Missing("pim-ssh policy show", "%v", err)
	}
	return nil
}
