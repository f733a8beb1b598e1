package policyfile

import (
	"cmp"
	"fmt"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// trusts describes what compromised providers could do to the role.
func (q Query) trusts(role policy.Role) Rule {
	lines := ExposureLines(q.Policy, q.Name, statement.TimeOf(q.Now))
	if len(lines) == 0 && len(q.Policy.Issuers) > 0 {
		lines = []string{NoExposure + " to this role"}
	}
	return ruleOf(append(lines, when(len(role.Trusts) > 0, "the stewards accept that "+list(role.Trusts)+" could grant it alone"))...)
}

// signIn describes whether the user must log in with SSO, and when a grant that depends on that session expires.
func (q Query) signIn(role policy.Role) Rule {
	s := q.Policy.SignInOf(q.Person)
	r := ruleOf(when(role.SignIn != "", fmt.Sprintf("requesting and approving require an SSO session at %s", role.SignIn)))
	if role.SignIn != "" && (s == nil || (!s.Machine && s.Issuer != role.SignIn)) {
		r.Stops = fmt.Sprintf("%s has not logged in with SSO at %s", q.Person, role.SignIn)
	}
	if q.supposed && !s.Machine {
		r.Lines = append(r.Lines, fmt.Sprintf("assuming a new SSO session at %s%s, in %s", s.Issuer,
			when(s.SecondFactor, " with MFA"), cmp.Or(list(s.Groups), "no group")))
	}

	switch {
	case s == nil:
	case s.Machine:
		r.Lines = append(r.Lines, fmt.Sprintf("a grant expires at most %s after %s issued the token",
			q.Policy.Machines[q.Person].Lasts.Text(), s.Issuer))
	default:
		r.Lines = append(r.Lines, fmt.Sprintf("a grant that depends on an SSO session at %s expires at most %s after "+
			"the login", s.Issuer,
			q.Policy.Issuers[s.Issuer].Lasts.Text()))
	}
	return r
}

// lacksSignInFactor explains why the user's SSO session does not count as MFA now, or returns "" if it does.
func (q Query) lacksSignInFactor(fresh statement.Seconds) string {
	switch s := q.Policy.SignInOf(q.Person); {
	case s == nil || !s.SecondFactor:
		return fmt.Sprintf("%s has not logged in with SSO and MFA", q.Person)
	case fresh > 0 && cmp.Or(q.RequestedAt, statement.TimeOf(q.Now)) > s.At.Add(fresh):
		return fmt.Sprintf("the SSO login of %s is older than %s", q.Person, fresh.Text())
	}
	return ""
}

func (q Query) isMachine() bool {
	_, is := q.Policy.Machines[q.Person]
	return is
}

// eligibleGroups returns the user's SSO groups that make them eligible for the role. It ignores groups that are
// eligible only for certain dates or hosts.
func (q Query) eligibleGroups() []policy.Name {
	if s := q.Policy.SignInOf(q.Person).Among(q.Role().Eligible); s != nil {
		return s.Groups
	}
	return nil
}

// howToBecomeEligible says what somebody who is not eligible can do.
func (q Query) howToBecomeEligible() string {
	groups := policy.DirectoryGroups(q.Role().AskerNames())
	if len(groups) == 0 || q.isMachine() {
		return "ask a steward to change the policy"
	}
	return "log in with SSO as a member of " + list(groups) + ", or ask a steward to change the policy"
}

// approversOf lists the users and directory groups in names that may approve this user's request.
func (q Query) approversOf(names []policy.Name) string {
	people := without(q.Policy.Members(names), []statement.Person{q.Person})
	return list(slices.Concat(text.Strings(people), each("members of ", policy.DirectoryGroups(names))))
}

// Supposing returns a copy of the query with a made-up SSO login, for use when the user's real token is not available.
// It assumes that the user has just logged in at the identity provider that the role needs, and is in the given groups.
// It also assumes MFA if that provider reports MFA.
//
// If the user could not have such a login (see SignIn.Of), the returned query has no SSO login.
func (q Query) Supposing(groups []policy.Name) Query {
	doc := q.Policy.As(nil)
	role := q.Role()
	given := SignIn{Groups: policy.DirectoryGroups(groups)}
	entry, listed := doc.People[q.Person]
	for _, issuer := range lists.SortedKeys(entry.Subjects) {
		showsFactor := role.SignIn == "" && role.Factors.Ask == policy.SignInFactor && len(doc.Issuers[issuer].SecondFactor) > 0
		if len(groups) == 0 && entry.Subjects[issuer] != "" && (issuer == role.SignIn || showsFactor) {
			given.Issuer = issuer
		}
	}

	given, err := given.Of(doc, q.Person)
	q.Policy = doc
	if err != nil || given.Issuer == "" {
		return q
	}

	q.supposed = true
	q.Policy = doc.As(&policy.SignIn{Person: q.Person, Issuer: given.Issuer, Groups: given.Groups, At: statement.TimeOf(q.Now),
		Listed: listed, Machine: q.isMachine(), SecondFactor: !q.isMachine() && len(doc.Issuers[given.Issuer].SecondFactor) > 0})
	return q
}
