package policy

import (
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// MayBeSameUser reports whether two user names might belong to the same human. If so, neither name may approve or
// review the other's access.
//
// A user who is listed in the policy as bob is still called bob after an SSO login, provided that the policy has his
// subject (his ID at the identity provider). If the subject is missing or wrong, the login gives him a second name,
// such as bob@corp.
//
// To compare two SSO users of the same identity provider, use SignIn.SameSubject.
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

// LacksSubject reports whether the policy lists a user but does not say what their subject (user ID) is at an identity
// provider. It returns false if the policy says "none", meaning that the user has no account there.
func (d *Document) LacksSubject(user statement.Person, issuer statement.IssuerName) bool {
	entry, isListed := d.People[user]
	_, hasSubject := entry.Subjects[issuer]
	return isListed && !hasSubject
}

// Namesakes returns the policy's user names that might belong to the same human as an SSO user. For the SSO user
// bob@corp, it returns "bob", and also the user whose Unix account is called bob.
//
// "bob" is returned even if the policy has no such user, because bob may be a custodian or a former user.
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
