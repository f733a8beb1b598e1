package policy

import (
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// SSOVersion is the policy format version that added two rules for SSO. First, names that may belong to the same human,
// such as bob and bob@corp, cannot approve each other's requests (see MayBeSameUser). Second, a token with an unusable
// claim is still accepted, unless access depends on that claim.
//
// The policy's version turns these rules on, not the program's release. Brokers, hosts and auditors therefore treat a
// token alike even if they run different releases. No SSO setting requires this version, so stewards choose when to
// move to it.
const SSOVersion = 6

// SignIn is an SSO login: what an identity provider's token says about the key that signed a message. Package
// idtoken/claims creates it from the token.
type SignIn struct {
	// Person is the name of the user or workload identity that logged in. If the policy lists a user with this Subject,
	// it is that user's name. Other users get a name such as zoe@corp.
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

// ProvidersWord reports whether the signing key is not listed in the policy, so that only the identity provider vouches
// for it. It returns false if s is nil.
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

// As returns a view of the policy for checking a message that was signed with the SSO login s. Pass nil for a message
// without SSO. In the view, the user who logged in exists and is a member of the groups in their token.
//
// If the policy does not list the signing key, the user gets none of the rights that the policy assigns to their name.
// Otherwise an identity provider could impersonate a listed approver or operator.
func (d *Document) As(s *SignIn) *Document {
	if d.signIn == s {
		return d
	}
	view := *d
	view.signIn = s
	return &view
}

// As returns a copy of the chain whose Current method returns the policy with the SSO login s applied (see
// Document.As). Older revisions are not affected. A new chain that is derived from the copy does not keep the login.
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

// Entry returns a user's signing keys and Unix account. They normally come from d.People. If the user logged in with
// SSO (see Document.As) using a key that the policy does not list, they come from that login instead.
func (d *Document) Entry(person statement.Person) (entry PersonEntry, known bool) {
	if s := d.SignInOf(person); s.ProvidersWord() {
		return PersonEntry{Keys: []statement.Key{s.Key}, Account: s.Account}, true
	}
	entry, known = d.People[person]
	return entry, known
}

// hasRightsByName reports whether the user gets the rights that the policy assigns to their name, directly or through
// the policy's own groups. A user who logged in with SSO using an unlisted key does not, because the identity provider
// could be impersonating them. A workload identity always does, because it never has a listed key.
func (d *Document) hasRightsByName(person statement.Person) bool {
	s := d.SignInOf(person)
	return !s.ProvidersWord() || s.Machine
}

// DirectoryGroup returns the policy's name for a group at an identity provider, such as corp:dba. Throughout this
// package, "directory" in an identifier refers to an identity provider's users and groups.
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

// AccountOwner reports whether a Unix account already belongs to the system, to a role or to a user who is listed in
// the policy. If it belongs to a user, that user is returned too. An SSO user whom the policy does not list cannot have
// any of these accounts as their personal account.
//
// Only names are compared here, ignoring case. Hosts also compare uids.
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

// indexed returns the document with its lookup maps built. A document from Parse already has them. For any other
// document, they are built on a copy.
func (d *Document) indexed() *Document {
	if d.owners != nil {
		return d
	}
	copied := *d
	copied.index()
	return &copied
}

// indexSignIns builds the maps that SubjectOwner and AccountOwner use. It leaves them empty if the policy has no
// identity providers, because only SSO needs those lookups.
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

	delete(d.accounts, "") // the loop added "" for users without a Unix account, such as blockers
	for account := range d.accountsOfRoles() {
		d.accounts[account] = ""
	}
}
