package lint

import (
	"maps"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// reviewersSubjects warns if the policy does not say which account (subject) a listed user has at an identity provider.
// Any SSO user of that provider could then be the same person. Nobody may review their own access, so the listed user
// and those SSO users cannot review each other.
func (l *linter) reviewersSubjects() {
	reviewers, reviewed := l.namesInReviews()
	for _, issuer := range lists.SortedKeys(l.doc.Issuers) {
		isGroup := func(n policy.Name) bool { of, is := n.Issuer(); return is && of == issuer }
		var names []policy.Name
		if slices.ContainsFunc(reviewers, isGroup) {
			names = append(names, reviewed...)
		}
		if slices.ContainsFunc(reviewed, isGroup) {
			names = append(names, reviewers...)
		}
		users := l.doc.FindMembers(names, 5, func(p statement.Person) bool { return l.doc.LacksSubject(p, issuer) })
		if len(users) > 0 {
			l.warn([]string{"auditors"}, "%s could be any user of %s, so they cannot review its users or be reviewed by "+
				"them: add subjects: {%[2]s: …} to each, or {%[2]s: none} if they have no account there",
				list(users), issuer)
		}
	}
}

// namesInReviews returns who can be an auditor, and whose access can need a review.
func (l *linter) namesInReviews() (reviewers, reviewed []policy.Name) {
	reviewers = slices.Concat(l.doc.AuditorGroups, namesOf(l.doc.Auditors))
	for _, custodian := range lists.SortedKeys(l.doc.Custodians()) {
		reviewed = append(reviewed, policy.Name(custodian))
	}
	for _, name := range lists.SortedKeys(l.doc.Roles) {
		role := l.doc.Roles[name]
		if role.Admin == statement.Auditor && name != policy.BackupJob {
			reviewers = append(reviewers, role.AskerNames()...)
		}
		if role.Emergency || slices.Contains(slices.Collect(maps.Values(role.OnAlert)), policy.DemandReview) {
			reviewed = append(reviewed, role.AskerNames()...)
		}
	}
	return reviewers, reviewed
}
