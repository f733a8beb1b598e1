package policy

import (
	"slices"

	"pim-ssh/broker/statement"
)

// EligibilityReview configures periodic reviews of who is eligible for a role. Brokers refuse the role to a user whom
// a reviewer has removed. Hosts go by the policy alone, so stewards also sign a revision with the results.
type EligibilityReview struct {
	Every statement.Seconds `json:"every"`
	// Within is how long reviewers have to answer. After that, SilenceRemoves decides what happens to an unreviewed
	// eligibility.
	Within         statement.Seconds `json:"within"`
	By             []Name            `json:"by"`
	SilenceRemoves bool              `json:"silence_removes"`
}

// ReviewsEligibility reports whether a user is one of a role's eligibility reviewers.
func (d *Document) ReviewsEligibility(person statement.Person, role statement.RoleName) bool {
	review := d.Roles[role].Review
	return review != nil && d.includes(review.By, person)
}

// EligiblePeople returns who is eligible for a role now or later, sorted.
func (d *Document) EligiblePeople(name statement.RoleName, now statement.Time) []statement.Person {
	return d.Members(EligibleNames(d.Roles[name], now))
}

// EligibleNames returns the users, groups and workload identities that a role lists as eligible now or later. A name can
// appear more than once.
func EligibleNames(role Role, now statement.Time) []Name {
	names := slices.Clone(role.Eligible)
	for _, e := range slices.Concat(role.Dated, role.Active) {
		if e.Until == 0 || now < e.Until {
			names = append(names, e.Who)
		}
	}
	return names
}

// PossibleGroups returns those of the names that are SSO groups at an identity provider where the user has an account.
// Only the provider knows which of them the user is in.
func (d *Document) PossibleGroups(user statement.Person, names []Name) []Name {
	_, usersIssuer := user.CutIssuer()
	return slices.DeleteFunc(DirectoryGroups(names), func(group Name) bool {
		issuer := d.IssuerOf(group)
		return issuer != usersIssuer && d.People[user].Subjects[issuer] == ""
	})
}

func (c *checker) checkEligibilityReview(path []string, role Role) {
	review := role.Review
	if review == nil {
		return
	}
	if review.Every < statement.Day || review.Every > 366*statement.Day {
		c.report(below(path, "every"), "must be 1d to 366d")
	} else if review.Within < 1 || review.Within >= review.Every {
		c.report(below(path, "within"), "must be shorter than every")
	}
	if !c.checkNames(below(path, "by"), review.By, c.checkName) {
		return
	}
	switch by := c.doc.Members(review.By); {
	case len(by) == 0:
		c.report(below(path, "by"), "lists no reviewers")
	case len(by) == 1 && c.doc.Eligible(by[0], roleAt(path)):
		c.report(below(path, "by"), "%s is the only reviewer, and cannot review their own eligibility: add another reviewer", by[0])
	}
}

// Silence returns what happens to an eligibility that nobody reviews, as written in policy.yaml.
func (r *EligibilityReview) Silence() string {
	if r.SilenceRemoves {
		return "remove"
	}
	return "keep"
}
