package claims

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/idtoken"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/refusal"
	"pim-ssh/broker/statement"
)

// ReadSignIn checks the claims of the token in a head, for the key that signed the statement. It does not verify the
// token's signature: it is for statements that Verify has accepted before. It takes the token for a machine's if the
// head names one, and otherwise says itself who signed in. Without a token it returns nil.
func ReadSignIn(doc *policy.Document, h statement.Head, key statement.Key) (*policy.SignIn, error) {
	if h.SignIn.IsZero() {
		return nil, nil
	}
	issuer, token, err := ParseToken(doc, h.SignIn)
	if err != nil {
		return nil, err
	}
	s := &policy.SignIn{Issuer: h.SignIn.Issuer, Key: key, At: token.Time("iat")}
	switch ahead := max(s.At, token.Time("nbf")); {
	case token.Text("iss") != issuer.URL:
		return nil, refusal.Refuse(refusal.Denied, "sign-in-claim-differs", s.Issuer, "iss", Shorten(token.Text("iss")), issuer.URL)
	case s.At == 0:
		return nil, refusal.Refuse(refusal.Denied, "sign-in-claim-missing", s.Issuer, "iat")
	case ahead > h.Created.Add(statement.MaxAhead):
		return nil, refusal.Refuse(refusal.Denied, "sign-in-future", s.Issuer, ahead)
	}
	commitment := statement.Commitment(h.Deployment, key, h.SignIn.Salt)
	if machine, is := doc.Machines[h.Person]; is {
		s.Person = h.Person
		err = readMachine(s, machine, token.Claims, commitment)
	} else {
		err = readPerson(s, doc, token.Claims, commitment)
	}
	if err := cmp.Or(err, policy.CheckKeyOwner(doc, s.Person, key)); err != nil {
		return nil, err
	}
	s.Until = s.At.Add(lastsIn(doc, s))
	return s, nil
}

func lastsIn(doc *policy.Document, s *policy.SignIn) statement.Seconds {
	if s.Machine {
		return doc.Machines[s.Person].Lasts
	}
	return doc.Issuers[s.Issuer].Lasts
}

func readMachine(s *policy.SignIn, m policy.Machine, claims idtoken.Claims, commitment string) error {
	switch {
	case m.Issuer != s.Issuer:
		return refusal.Refuse(refusal.Denied, "machine-other-issuer", s.Person, m.Issuer, s.Issuer)
	case !slices.Equal(claims.Texts("aud"), []string{commitment}):
		return refusal.Refuse(refusal.Denied, "sign-in-other-key", s.Issuer, "aud", s.Key.Fingerprint())
	}
	s.Machine, s.Subject = true, Shorten(claims.Text("sub"))
	return checkClaims(s.Issuer, claims, m.Claims)
}

func readPerson(s *policy.SignIn, doc *policy.Document, claims idtoken.Claims, commitment string) error {
	issuer := doc.Issuers[s.Issuer]
	s.Subject = claims.Text(issuer.Subject)
	switch audience := claims.Texts("aud"); {
	case issuer.Client == "":
		return refusal.Refuse(refusal.Denied, "issuer-for-machines", s.Issuer)
	case !slices.Equal(audience, []string{issuer.Client}):
		return refusal.Refuse(refusal.Denied, "sign-in-claim-differs", s.Issuer, "aud", Shorten(strings.Join(audience, " ")), issuer.Client)
	case claims.Has("azp") && claims.Text("azp") != issuer.Client:
		return refusal.Refuse(refusal.Denied, "sign-in-claim-differs", s.Issuer, "azp", Shorten(claims.Text("azp")), issuer.Client)
	case claims.Text("nonce") != commitment:
		return refusal.Refuse(refusal.Denied, "sign-in-other-key", s.Issuer, "nonce", s.Key.Fingerprint())
	case s.Subject == "" || statement.CheckText(s.Subject, policy.MaxClaim) != nil:
		return refusal.Refuse(refusal.Denied, "sign-in-claim-missing", s.Issuer, issuer.Subject)
	case !issuer.SinceIssued && claims.Time("auth_time") == 0:
		return refusal.Refuse(refusal.Denied, "sign-in-claim-missing", s.Issuer, "auth_time")
	case claims.Has("_claim_names."+issuer.Groups) || issuer.Groups == "groups" && claims.Has("hasgroups"):
		return refusal.Refuse(refusal.Denied, "sign-in-groups-left-out", s.Issuer)
	}
	if !issuer.SinceIssued {
		s.At = min(s.At, claims.Time("auth_time"))
	}
	if issuer.Groups != "" {
		for _, group := range claims.Texts(issuer.Groups) {
			s.Groups = append(s.Groups, policy.DirectoryGroup(s.Issuer, group))
		}
		s.Groups = policy.DirectoryGroups(s.Groups)
	}
	for claim, values := range issuer.SecondFactor {
		shows := func(value string) bool { return slices.Contains(values, value) }
		s.SecondFactor = s.SecondFactor || slices.ContainsFunc(claims.Texts(claim), shows)
	}
	return cmp.Or(checkClaims(s.Issuer, claims, issuer.Claims), readNames(s, doc, claims))
}

// readNames finds out who signed in, and their own account.
func readNames(s *policy.SignIn, doc *policy.Document, claims idtoken.Claims) (err error) {
	if person, listed := doc.SubjectOwner(s.Issuer, s.Subject); listed {
		s.Person, s.Account, s.Listed = person, doc.People[person].Account, doc.ListsKey(person, s.Key)
		return nil
	}
	issuer := doc.Issuers[s.Issuer]
	name := withoutDomain(claims.Text(issuer.Name), issuer.Domain)
	if s.Person, err = statement.DirectoryPerson(lowerASCII(name), s.Issuer); err != nil {
		return refusal.Refuse(refusal.Denied, "sign-in-claim-unfit", s.Issuer, issuer.Name, Shorten(name))
	}
	if issuer.Account == "" {
		return nil
	}
	account := withoutDomain(claims.Text(issuer.Account), issuer.Domain)
	if s.Account, err = statement.ParseAccount(account); err != nil {
		return refusal.Refuse(refusal.Denied, "sign-in-claim-unfit", s.Issuer, issuer.Account, Shorten(account))
	}
	if doc.AccountIsTaken(s.Account) {
		return refusal.Refuse(refusal.Denied, "sign-in-account-taken", s.Person, s.Account, s.Issuer, s.Subject)
	}
	return nil
}

func checkClaims(issuer statement.IssuerName, claims idtoken.Claims, want map[string]string) error {
	for _, claim := range slices.Sorted(maps.Keys(want)) {
		if !claims.Has(claim) {
			return refusal.Refuse(refusal.Denied, "sign-in-claim-missing", issuer, claim)
		}
		if got := claims.Text(claim); got != want[claim] {
			return refusal.Refuse(refusal.Denied, "sign-in-claim-differs", issuer, claim, Shorten(got), want[claim])
		}
	}
	return nil
}

func withoutDomain(name, domain string) string {
	if at := strings.LastIndexByte(name, '@'); at >= 0 && domain != "" && lowerASCII(name[at+1:]) == lowerASCII(domain) {
		return name[:at]
	}
	return name
}

// lowerASCII leaves other letters alone: Unicode would turn the Kelvin sign into a k.
func lowerASCII(s string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r - 'A' + 'a'
		}
		return r
	}, s)
}

// Shorten bounds a claim that goes into a refusal or a grant.
func Shorten(claim string) string { return fmt.Sprintf("%.*s", policy.MaxClaim, claim) }
