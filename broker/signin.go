package broker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/idtoken"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Identify refuses a statement that the person in its head did not sign: with a key or passkey that the policy lists for
// them, or with a key that their provider's token commits to. It returns what the token says, or nil if there is none. Judge the
// statement by Document.As of that.
//
// It has no clock, and a signer chooses the time in the head. So whoever has a clock also compares it with Until.
func Identify(c policy.Chain, o statement.Opened) (*policy.SignIn, error) {
	h := o.Body.Header()
	if o.Signers[0].ByPasskey() {
		return nil, checkPasskey(c.Current(), o)
	}
	if h.SignIn.IsZero() {
		return nil, CheckSigner(c.Current(), o)
	}
	if _, err := KeyOfToken(c, h.SignIn); err != nil {
		return nil, err
	}
	s, err := ReadSignIn(c.Current(), h, o.Signers[0].Key)
	if err != nil {
		return nil, err
	}
	// As with a role's longest, no later revision prolongs what was signed under an earlier one.
	for revision := h.Policy.Revision; revision < c.Ref().Revision; revision++ {
		if doc, known := c.At(revision); known && lastsIn(doc, s) > 0 {
			s.Until = min(s.Until, s.At.Add(lastsIn(doc, s)))
		}
	}
	switch {
	case s.Person != h.Person:
		return nil, Refuse(Denied, "sign-in-of-another", s.Person, h.Person)
	case h.Created >= s.Until:
		return nil, Refuse(Expired, "sign-in-over", s.Person, s.Until)
	}
	return s, nil
}

// KeyOfToken verifies the signature of a token, and returns the provider's key that made it.
func KeyOfToken(c policy.Chain, s statement.SignIn) (idtoken.Key, error) {
	issuer, token, err := parseToken(c.Current(), s)
	if err != nil {
		return idtoken.Key{}, err
	}
	key, err := token.Verify(c.KeysOf(issuer))
	if err != nil {
		refusal := Refuse(Denied, "sign-in-key-unknown", s.Issuer)
		refusal.Err = err
		return key, refusal
	}
	return key, nil
}

func parseToken(doc *policy.Document, s statement.SignIn) (policy.Issuer, idtoken.Token, error) {
	issuer, known := doc.Issuers[s.Issuer]
	if !known {
		return issuer, idtoken.Token{}, Refuse(Denied, "issuer-missing", s.Issuer)
	}
	token, err := idtoken.Parse(s.Token)
	if err != nil {
		return issuer, token, Refuse(Invalid, "sign-in-unsound", s.Issuer, err)
	}
	return issuer, token, nil
}

// ReadSignIn checks the claims of the token in a head, for the key that signed the statement. It does not verify the
// token's signature: it is for statements that Identify has accepted before. It takes the token for a machine's if the
// head names one, and otherwise says itself who signed in. Without a token it returns nil.
func ReadSignIn(doc *policy.Document, h statement.Head, key statement.Key) (*policy.SignIn, error) {
	if h.SignIn.IsZero() {
		return nil, nil
	}
	issuer, token, err := parseToken(doc, h.SignIn)
	if err != nil {
		return nil, err
	}
	s := &policy.SignIn{Issuer: h.SignIn.Issuer, Key: key, At: token.Time("iat")}
	switch ahead := max(s.At, token.Time("nbf")); {
	case token.Text("iss") != issuer.URL:
		return nil, Refuse(Denied, "sign-in-claim-differs", s.Issuer, "iss", short(token.Text("iss")), issuer.URL)
	case s.At == 0:
		return nil, Refuse(Denied, "sign-in-claim-missing", s.Issuer, "iat")
	case ahead > h.Created.Add(MaxAhead):
		return nil, Refuse(Denied, "sign-in-future", s.Issuer, ahead)
	}
	commitment := statement.Commitment(h.Deployment, key, h.SignIn.Salt)
	if machine, is := doc.Machines[h.Person]; is {
		s.Person = h.Person
		err = readMachine(s, machine, token.Claims, commitment)
	} else {
		err = readPerson(s, doc, token.Claims, commitment)
	}
	if err := cmp.Or(err, checkKeyOwner(doc, s.Person, key)); err != nil {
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
		return Refuse(Denied, "machine-other-issuer", s.Person, m.Issuer, s.Issuer)
	case !slices.Equal(claims.Texts("aud"), []string{commitment}):
		return Refuse(Denied, "sign-in-other-key", s.Issuer, "aud", s.Key.Fingerprint())
	}
	s.Machine, s.Subject = true, short(claims.Text("sub"))
	return checkClaims(s.Issuer, claims, m.Claims)
}

func readPerson(s *policy.SignIn, doc *policy.Document, claims idtoken.Claims, commitment string) error {
	issuer := doc.Issuers[s.Issuer]
	s.Subject = claims.Text(issuer.Subject)
	switch audience := claims.Texts("aud"); {
	case issuer.Client == "":
		return Refuse(Denied, "issuer-for-machines", s.Issuer)
	case !slices.Equal(audience, []string{issuer.Client}):
		return Refuse(Denied, "sign-in-claim-differs", s.Issuer, "aud", short(strings.Join(audience, " ")), issuer.Client)
	case claims.Has("azp") && claims.Text("azp") != issuer.Client:
		return Refuse(Denied, "sign-in-claim-differs", s.Issuer, "azp", short(claims.Text("azp")), issuer.Client)
	case claims.Text("nonce") != commitment:
		return Refuse(Denied, "sign-in-other-key", s.Issuer, "nonce", s.Key.Fingerprint())
	case s.Subject == "" || statement.CheckText(s.Subject, policy.MaxClaim) != nil:
		return Refuse(Denied, "sign-in-claim-missing", s.Issuer, issuer.Subject)
	case !issuer.SinceIssued && claims.Time("auth_time") == 0:
		return Refuse(Denied, "sign-in-claim-missing", s.Issuer, "auth_time")
	case claims.Has("_claim_names."+issuer.Groups) || issuer.Groups == "groups" && claims.Has("hasgroups"):
		return Refuse(Denied, "sign-in-groups-left-out", s.Issuer)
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
		return Refuse(Denied, "sign-in-claim-unfit", s.Issuer, issuer.Name, short(name))
	}
	if issuer.Account == "" {
		return nil
	}
	account := withoutDomain(claims.Text(issuer.Account), issuer.Domain)
	if s.Account, err = statement.ParseAccount(account); err != nil {
		return Refuse(Denied, "sign-in-claim-unfit", s.Issuer, issuer.Account, short(account))
	}
	if doc.AccountIsTaken(s.Account) {
		return Refuse(Denied, "sign-in-account-taken", s.Person, s.Account, s.Issuer, s.Subject)
	}
	return nil
}

func checkClaims(issuer statement.IssuerName, claims idtoken.Claims, want map[string]string) error {
	for _, claim := range slices.Sorted(maps.Keys(want)) {
		if !claims.Has(claim) {
			return Refuse(Denied, "sign-in-claim-missing", issuer, claim)
		}
		if got := claims.Text(claim); got != want[claim] {
			return Refuse(Denied, "sign-in-claim-differs", issuer, claim, short(got), want[claim])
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

// short bounds a claim that goes into a refusal or a grant.
func short(claim string) string { return fmt.Sprintf("%.*s", policy.MaxClaim, claim) }

// SignInsOf returns the sign-ins in a dossier's statements. It verifies none of them.
func SignInsOf(d Dossier) []statement.SignIn {
	var all []statement.SignIn
	for _, p := range slices.Concat([]statement.Proof{d.Request}, d.Decisions[:min(len(d.Decisions), MaxDecisions)]) {
		if o, err := statement.Open(p); err == nil && !o.Body.Header().SignIn.IsZero() {
			all = append(all, o.Body.Header().SignIn)
		}
	}
	return all
}

// IssuersOf returns, sorted, the issuers whose keys a judge must fetch to prove a dossier.
func IssuersOf(c policy.Chain, d Dossier) []statement.IssuerName {
	if len(c.Current().Issuers) == 0 {
		return nil
	}
	found := map[statement.IssuerName]bool{}
	for _, s := range SignInsOf(d) {
		if c.Current().Issuers[s.Issuer].KeysURL != "" {
			found[s.Issuer] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// checkSignInDemands checks a sign-in against what a role demands of somebody who asks or approves at a time.
func checkSignInDemands(role policy.Role, name statement.RoleName, factor policy.FactorKind, s *policy.SignIn,
	at statement.Time) error {
	switch {
	case role.SignIn != "" && (s == nil || !s.Machine && s.Issuer != role.SignIn):
		return Refuse(Denied, "sign-in-missing", name, role.SignIn)
	case factor != policy.SignInFactor:
		return nil
	case s == nil || !s.SecondFactor:
		return Refuse(Denied, "sign-in-without-factor", name)
	case role.Factors.Fresh > 0 && at > s.At.Add(role.Factors.Fresh):
		return Refuse(Denied, "sign-in-not-fresh", name, role.Factors.Fresh.Std(), s.At)
	}
	return nil
}

// trustedSigner returns a statement's signer. Any software can set the flags of a security key, so they count only for a
// key that stewards have listed.
func trustedSigner(o statement.Opened, s *policy.SignIn) statement.Signer {
	if s.ProvidersWord() {
		return statement.Signer{Key: o.Signers[0].Key}
	}
	return o.Signers[0]
}
