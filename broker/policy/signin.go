package policy

import (
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// SSOVersion is the format version that added two SSO rules: MayBeSameUser applies, and an unusable claim prevents a
// login only if access depends on that claim. Both rules are tied to the version so that brokers, hosts and auditors of
// every release treat a token alike. No field requires this version, so stewards choose when to move to it.
const SSOVersion = 6

// SignIn is an SSO login: what an identity provider's token says about the key that signed a message. Package
// idtoken/claims creates it from the token.
type SignIn struct {
	// Person is who logged in: a workload identity, the listed user who has this Subject, or else an SSO user such as
	// zoe@corp.
	Person  statement.Person     `json:"person"`
	Issuer  statement.IssuerName `json:"issuer"`
	Subject string               `json:"subject"`
	Account statement.Account    `json:"account,omitzero"` // the user's own Unix account, if any
	Groups  []Name               `json:"groups,omitempty"` // such as corp:dba, sorted
	Key     statement.Key        `json:"key"`
	At      statement.Time       `json:"at"`    // when the user authenticated to the identity provider
	Until   statement.Time       `json:"until"` // when the login expires; grants that depend on it end by then

	// Listed is true if the policy lists Key for Person. Otherwise only the identity provider vouches for the key.
	Listed       bool `json:"listed,omitzero"`
	Machine      bool `json:"machine,omitzero"`
	SecondFactor bool `json:"second_factor,omitzero"`
}

// ProvidersWord reports whether only a provider vouches for the signer's key. It is false for nil.
func (s *SignIn) ProvidersWord() bool { return s != nil && !s.Listed }

// SameSubject reports whether two SSO logins belong to one user, under whatever names. It is false for nil.
func (s *SignIn) SameSubject(other *SignIn) bool {
	bothAreUsers := s != nil && other != nil && !s.Machine && !other.Machine
	return bothAreUsers && s.Issuer == other.Issuer && s.Subject == other.Subject
}

func (s *SignIn) inGroup(name Name) bool {
	_, member := slices.BinarySearch(s.Groups, name)
	return member
}

// Among returns a copy of s that keeps only the groups that appear in names. It returns nil if s is nil.
func (s *SignIn) Among(names []Name) *SignIn {
	if s == nil {
		return nil
	}
	filtered := *s
	filtered.Groups = nil
	for _, name := range DirectoryGroups(names) {
		if s.inGroup(name) {
			filtered.Groups = append(filtered.Groups, name)
		}
	}
	return &filtered
}

// As returns the document as it applies to a signed message with this SSO login, or without one if s is nil. The result
// also knows the user who logged in, as a member of the token's groups. If their key is not listed, they have none of
// the rights that the policy gives them by name, so that an identity provider cannot act as a listed approver or
// operator.
func (d *Document) As(s *SignIn) *Document {
	if d.signIn == s {
		return d
	}
	view := *d
	view.signIn = s
	return &view
}

// As applies Document.As to the chain's current revision. Older revisions, and chains derived from the result, have no
// SSO login.
func (c Chain) As(s *SignIn) Chain {
	c.view = nil
	if s != nil {
		c.view = c.Current().As(s)
	}
	return c
}

// SignInOf returns the SSO login that was passed to Document.As if the login is this user's, and otherwise nil.
func (d *Document) SignInOf(person statement.Person) *SignIn {
	if d.signIn == nil || d.signIn.Person != person {
		return nil
	}
	return d.signIn
}

// Entry returns a user's signing keys and account. Unlike the People map, it also covers the SSO login passed to
// Document.As.
func (d *Document) Entry(person statement.Person) (entry PersonEntry, known bool) {
	if s := d.SignInOf(person); s.ProvidersWord() {
		return PersonEntry{Keys: []statement.Key{s.Key}, Account: s.Account}, true
	}
	entry, known = d.People[person]
	return entry, known
}

// hasRightsByName reports whether the user gets the rights that the policy gives to their name, directly or through the
// policy's groups. It is false if only an identity provider vouches for the user's key (see Document.As). It is true
// for a workload identity, which never has a listed key.
func (d *Document) hasRightsByName(person statement.Person) bool {
	s := d.SignInOf(person)
	return !s.ProvidersWord() || s.Machine
}

// DirectoryGroup returns the name of an SSO group, such as corp:dba. In this package's names, "directory" means the
// users and groups of an identity provider.
func DirectoryGroup(issuer statement.IssuerName, group string) Name {
	return Name(string(issuer) + ":" + group)
}

// Issuer returns the identity provider of an SSO group. It returns false for a name that the policy defines.
func (n Name) Issuer() (statement.IssuerName, bool) {
	issuer, _, inDirectory := strings.Cut(string(n), ":")
	return statement.IssuerName(issuer), inDirectory
}

// DirectoryGroups returns those of the names that are SSO groups, sorted, each once.
func DirectoryGroups(names []Name) []Name {
	groups := slices.DeleteFunc(sorted(names), func(n Name) bool {
		_, inDirectory := n.Issuer()
		return !inDirectory
	})
	return slices.Compact(groups)
}

// SubjectOwner returns the listed user who has this subject at an identity provider.
func (d *Document) SubjectOwner(issuer statement.IssuerName, subject string) (statement.Person, bool) {
	person, named := d.indexed().subjects[issuerSubject{issuer, subject}]
	return person, named
}

// AccountOwner reports whether an account (ignoring case) belongs to the system, a role or a listed user, and returns
// that user. An unlisted SSO user cannot have such an account as their own. Hosts compare uids as well.
func (d *Document) AccountOwner(account statement.Account) (owner statement.Person, isTaken bool) {
	_, isReserved := reserved[account.Folded()]
	owner, isTaken = d.indexed().accounts[account.Folded()]
	return owner, isTaken || isReserved
}

// AccountIsTaken reports whether an account belongs to the system, a role or a listed user.
func (d *Document) AccountIsTaken(account statement.Account) bool {
	_, isTaken := d.AccountOwner(account)
	return isTaken
}

type issuerSubject struct {
	issuer  statement.IssuerName
	subject string
}

// indexed returns the document, or an indexed copy if it was not parsed.
func (d *Document) indexed() *Document {
	if d.owners != nil {
		return d
	}
	copied := *d
	copied.index()
	return &copied
}

// indexSignIns prepares SubjectOwner and AccountOwner, which only a policy with identity providers needs.
func (d *Document) indexSignIns() {
	d.subjects = map[issuerSubject]statement.Person{}
	d.accounts = map[statement.Account]statement.Person{}
	if len(d.Issuers) == 0 {
		return
	}

	for person, entry := range d.People {
		d.accounts[entry.Account.Folded()] = person
		for issuer, subject := range entry.Subjects {
			identity := issuerSubject{issuer, subject}
			other, shared := d.subjects[identity]
			if subject != "" && (!shared || person < other) {
				d.subjects[identity] = person
			}
		}
	}

	delete(d.accounts, "") // blockers have no account
	for account := range d.accountsOfRoles() {
		d.accounts[account] = ""
	}
}
