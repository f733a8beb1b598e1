package policyfile

import (
	"cmp"
	"fmt"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// SignIn is an SSO session that a scenario or `pim-ssh explain` assumes. The zero value means no session.
type SignIn struct {
	Issuer       statement.IssuerName
	Groups       []policy.Name
	Ago          statement.Seconds // how long before the request or approval the user logged in
	SecondFactor bool
}

// Of checks that the policy would let the given user have the simulated SSO session s. It returns s with the identity
// provider filled in.
//
// A zero s normally means no session. But workload identities and users who are not listed in the policy cannot act
// without SSO, so Of always gives them a session.
func (s SignIn) Of(doc *policy.Document, person statement.Person) (SignIn, error) {
	if m, is := doc.Machines[person]; is {
		if len(s.Groups) > 0 || s.SecondFactor || cmp.Or(s.Issuer, m.Issuer) != m.Issuer {
			return s, fmt.Errorf("workload identity %s only has a token from %s, without groups or MFA", person, m.Issuer)
		}
		s.Issuer = m.Issuer
		return s, nil
	}

	entry, listed := doc.People[person]
	switch {
	case person.FromDirectory():
		own := statement.IssuerName(person[strings.LastIndexByte(string(person), '@')+1:])
		s.Issuer = cmp.Or(s.Issuer, own)
		if s.Issuer != own {
			return s, fmt.Errorf("%s logs in at %s, not at %s", person, own, s.Issuer)
		}
	case !listed:
		return s, fmt.Errorf("the policy has no user %q%s", person,
			cmp.Or(suggestKey(string(person), doc.People), suggestKey(string(person), doc.Machines)))
	case s.Issuer == "" && len(s.Groups) == 0 && s.Ago == 0 && !s.SecondFactor:
		return s, nil
	case len(s.Groups) > 0:
		s.Issuer = cmp.Or(s.Issuer, doc.IssuerOf(s.Groups[0]))
	}

	s.Issuer = cmp.Or(s.Issuer, firstIssuerOf(entry))
	if listed && entry.Subjects[s.Issuer] == "" {
		return s, fmt.Errorf("%s cannot log in with SSO: the policy lists no subject for them%s", person,
			when(s.Issuer != "", " at "+string(s.Issuer)))
	}
	return s, s.check(doc)
}

// firstIssuerOf returns an identity provider at which the user has a subject (user ID), or "" if there is none. If
// there are several, it returns the first in alphabetical order.
func firstIssuerOf(entry policy.PersonEntry) statement.IssuerName {
	for _, issuer := range lists.SortedKeys(entry.Subjects) {
		if entry.Subjects[issuer] != "" {
			return issuer
		}
	}
	return ""
}

// check refuses an assumed SSO session that could not occur with the identity provider's settings. For example, a
// session cannot have groups if the policy names no groups claim for the provider.
func (s SignIn) check(doc *policy.Document) error {
	issuer := doc.Issuers[s.Issuer]
	switch {
	case issuer.Client == "":
		return fmt.Errorf("the policy has no identity provider %q for users%s", s.Issuer, suggestKey(string(s.Issuer), doc.Issuers))
	case len(s.Groups) > 0 && issuer.Groups == "":
		return fmt.Errorf("identity provider %s has no groups claim", s.Issuer)
	case s.SecondFactor && len(issuer.SecondFactor) == 0:
		return fmt.Errorf("identity provider %s has no claim that indicates MFA", s.Issuer)
	}

	for _, group := range s.Groups {
		if at, inDirectory := group.Issuer(); !inDirectory || at != s.Issuer {
			return fmt.Errorf("%q is not a group of %s: write it like %[2]s:dba", yamlfile.Shorten(string(group)), s.Issuer)
		}
	}
	return nil
}

// signIn reads a scenario's sign_in, which is an issuer's name or a mapping.
func (s *scenarios) signIn(n *node) SignIn {
	var one SignIn
	if n.Is(yamlfile.Text) {
		s.parseInto(n, "sign_in", &one.Issuer, statement.ParseIssuerName)
		return one
	}
	s.object(n, "sign_in", nil,
		s.parsedField("issuer", false, &one.Issuer, statement.ParseIssuerName),
		s.listField("groups", false, &one.Groups, anyName),
		scalarField("ago", false, &one.Ago, s.duration),
		scalarField("second_factor", false, &one.SecondFactor, s.boolean),
	)
	return one
}

// checkSigner checks that a user in a scenario could really sign with the given kind of key and SSO session, and
// reports an error if not. It returns the session with its identity provider filled in.
func (s *scenarios) checkSigner(n *node, person statement.Person, key KeyKind, given SignIn) SignIn {
	if person == "" { // the invalid user has already been reported
		return given
	}
	signIn, err := given.Of(s.doc, person)
	switch {
	case err != nil:
		s.Report(n, "%v", err)
	case key == UnlistedKey && signIn.Issuer == "":
		s.Report(n, "an unlisted key requires sign_in")
	case key != UnlistedKey:
		s.checkKey(n, person, key)
	}
	return signIn
}
