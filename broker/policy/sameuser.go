package policy

import (
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// MayBeSameUser reports whether two names may belong to one user, so that neither may approve or review the other.
//
// A listed user who logs in with their listed subject keeps their name. But if that subject is missing or wrong, they
// get a second name, such as bob@corp. Two SSO users of one identity provider are told apart by SignIn.SameSubject
// instead.
func (d *Document) MayBeSameUser(a, b statement.Person) bool {
	_, issuerOfA := a.CutIssuer()
	_, issuerOfB := b.CutIssuer()
	switch {
	case d.V < SSOVersion || issuerOfA == issuerOfB:
		return a == b
	case issuerOfA == "":
		return d.mayLogInAs(a, b)
	case issuerOfB == "":
		return d.mayLogInAs(b, a)
	}
	return shortName(a) == shortName(b)
}

func (d *Document) mayLogInAs(user, ssoUser statement.Person) bool {
	_, issuer := ssoUser.CutIssuer()
	return d.LacksSubject(user, issuer) || slices.Contains(d.Namesakes(ssoUser), user)
}

// LacksSubject reports whether a listed user has no subject entry for an identity provider. An explicit "none" counts
// as an entry.
func (d *Document) LacksSubject(user statement.Person, issuer statement.IssuerName) bool {
	entry, isListed := d.People[user]
	_, hasSubject := entry.Subjects[issuer]
	return isListed && !hasSubject
}

// Namesakes returns the names under which an SSO user might also appear in the policy: their short name (without any
// domain), and the user who owns the account with that name. The short name is returned even if People lacks it,
// because it may be a custodian's or a former user's.
func (d *Document) Namesakes(ssoUser statement.Person) []statement.Person {
	if d.V < SSOVersion || !ssoUser.FromDirectory() {
		return nil
	}
	var names []statement.Person
	name := shortName(ssoUser)
	if _, isMachine := d.Machines[name]; !isMachine {
		names = append(names, name)
	}
	if owner, _ := d.AccountOwner(statement.Account(name)); owner != "" {
		names = append(names, owner)
	}
	return names
}

// shortName returns bob for bob@corp, for bob@corp.example@corp, and for the escaped form of CORP\bob.
func shortName(ssoUser statement.Person) statement.Person {
	name, _, _ := strings.Cut(string(ssoUser), "@")
	if _, after, hasDomain := strings.Cut(name, "%5c"); hasDomain {
		name = after
	}
	return statement.Person(name)
}
