package claims

import (
	"cmp"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
)

// This file reads a user's ID token. The checks that depend on isOld reproduce the stricter behaviour of release 0.3.0,
// for policy formats before policy.SSOVersion. Do not remove or reorder them: existing audit logs contain their
// refusals, and replaying a log must give the same results.

// readUser checks a user's ID token and fills in s. The token's nonce binds it to the signing key.
func readUser(s *policy.SignIn, doc *policy.Document, claims idtoken.Claims, commitment string) error {
	issuer := doc.Issuers[s.Issuer]
	isOld := doc.V < policy.SSOVersion
	s.Subject = claims.Text(issuer.Subject)
	audience := claims.Texts("aud")
	// A token with several audiences needs an "azp" (authorized party) claim, which says which of those clients the
	// token was issued to.
	ambiguousAudience := len(audience) > 1 && (isOld || !claims.Has("azp"))
	switch {
	case issuer.Client == "":
		return refusal.Refuse(refusal.Denied, "issuer-for-machines", s.Issuer)
	case !slices.Contains(audience, issuer.Client), ambiguousAudience:
		return refusal.Refuse(refusal.Denied, "sign-in-claim-differs", s.Issuer, "aud", Shorten(strings.Join(audience, " ")), issuer.Client)
	case claims.Has("azp") && claims.Text("azp") != issuer.Client:
		return refusal.Refuse(refusal.Denied, "sign-in-claim-differs", s.Issuer, "azp", Shorten(claims.Text("azp")), issuer.Client)
	case claims.Text("nonce") != commitment:
		return refusal.Refuse(refusal.Denied, "sign-in-other-key", s.Issuer, "nonce", s.Key.Fingerprint())
	case s.Subject == "" || statement.CheckText(s.Subject, policy.MaxClaim) != nil:
		return refusal.Refuse(refusal.Denied, "sign-in-claim-missing", s.Issuer, issuer.Subject)
	case !issuer.SinceIssued && claims.Time("auth_time") == 0:
		return refusal.Refuse(refusal.Denied, "sign-in-claim-missing", s.Issuer, "auth_time")
	case isOld && GroupsLeftOut(issuer, claims):
		return refusal.Refuse(refusal.Denied, "sign-in-groups-left-out", s.Issuer)
	}

	if !issuer.SinceIssued {
		s.At = min(s.At, claims.Time("auth_time"))
	}
	for _, group := range groupsIn(claims, issuer.Groups, isOld) {
		s.Groups = append(s.Groups, policy.DirectoryGroup(s.Issuer, group))
	}
	s.Groups = policy.DirectoryGroups(s.Groups)

	for claim, values := range issuer.SecondFactor {
		provesMFA := func(value string) bool { return slices.Contains(values, value) }
		s.SecondFactor = s.SecondFactor || slices.ContainsFunc(claims.Texts(claim), provesMFA)
	}
	return cmp.Or(checkClaims(s.Issuer, claims, issuer.Claims), readName(s, doc, claims, isOld))
}

// GroupsLeftOut reports whether the provider says that the user's groups did not fit into the token.
func GroupsLeftOut(issuer policy.Issuer, claims idtoken.Claims) bool {
	return claims.Has("_claim_names."+issuer.Groups) || (issuer.Groups == "groups" && claims.Has("hasgroups"))
}

// groupsIn returns the groups in a token's claim. It never splits a string at commas, because anyone who can name a
// group could call it "x,admins".
func groupsIn(claims idtoken.Claims, path string, isOld bool) []string {
	switch {
	case path == "":
		return nil
	case isOld:
		return claims.Texts(path)
	}
	groups := append(claims.Texts(path), claims.Keys(path)...)
	return slices.DeleteFunc(groups, func(group string) bool { return group == "" })
}

// readName sets the user's name and personal Unix account in s. If the token's subject belongs to a user in the policy,
// both come from that user's entry. Otherwise they come from the token's claims.
func readName(s *policy.SignIn, doc *policy.Document, claims idtoken.Claims, isOld bool) error {
	if person, listed := doc.SubjectOwner(s.Issuer, s.Subject); listed {
		s.Person = person
		s.Account = doc.People[person].Account
		s.Listed = doc.ListsKey(person, s.Key)
		return nil
	}

	issuer := doc.Issuers[s.Issuer]
	name := withoutDomain(claims.Text(issuer.Name), issuer.Domain)
	s.Person = statement.Person(statement.EscapeName(name, s.Subject) + "@" + string(s.Issuer))
	switch {
	case isOld && s.Person.IsEscaped():
		return refusal.Refuse(refusal.Denied, "sign-in-claim-unfit", s.Issuer, issuer.Name, Shorten(name))
	case issuer.Account == "":
		return nil
	}
	account := withoutDomain(claims.Text(issuer.Account), issuer.Domain)
	return readAccount(s, doc, account, isOld)
}

// readAccount sets the Unix account of an SSO user whom the policy does not list. The account comes from the token, and
// stays empty if that value is unusable.
//
// The login is refused if the account belongs to a user in the policy. The same person would then exist both as that
// user and as a separate SSO user, and nobody may have two identities.
func readAccount(s *policy.SignIn, doc *policy.Document, claimed string, isOld bool) error {
	account, err := statement.ParseAccount(claimed)
	owner, isTaken := doc.AccountOwner(account)
	switch {
	case isOld && err != nil:
		return refusal.Refuse(refusal.Denied, "sign-in-claim-unfit", s.Issuer, doc.Issuers[s.Issuer].Account, Shorten(claimed))
	case owner != "", isOld && isTaken:
		return refusal.Refuse(refusal.Denied, "sign-in-account-taken", s.Person, account, s.Issuer, s.Subject)
	case !isTaken:
		s.Account = account
	}
	return nil
}

func withoutDomain(name, domain string) string {
	user, its, _ := strings.CutLast(name, "@")
	if domain != "" && statement.LowerASCII(its) == statement.LowerASCII(domain) {
		return user
	}
	return name
}
