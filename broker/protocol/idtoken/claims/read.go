package claims

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
)

// ReadSignIn checks the claims of the SSO token in a message's header, and that the token is bound to the key that
// signed the message. It returns nil if there is no token.
//
// It does not verify the token's signature, so its result can be trusted only for a message that Verify has accepted.
// If the header names a workload identity, the token must match that identity. Otherwise the claims alone decide who
// the user is.
func ReadSignIn(doc *policy.Document, h statement.Head, key statement.Key) (*policy.SignIn, error) {
	if h.SignIn.IsZero() {
		return nil, nil
	}
	issuer, token, err := ParseToken(doc, h.SignIn)
	if err != nil {
		return nil, err
	}

	s := &policy.SignIn{Issuer: h.SignIn.Issuer, Key: key, At: token.Time("iat")}
	validFrom := max(s.At, token.Time("nbf"))
	latestAllowed := h.Created.Add(statement.MaxAhead)
	switch {
	case token.Text("iss") != issuer.URL:
		return nil, refusal.Refuse(refusal.Denied, "sign-in-claim-differs", s.Issuer, "iss", Shorten(token.Text("iss")), issuer.URL)
	case s.At == 0:
		return nil, refusal.Refuse(refusal.Denied, "sign-in-claim-missing", s.Issuer, "iat")
	case validFrom > latestAllowed:
		return nil, refusal.Refuse(refusal.Denied, "sign-in-future", s.Issuer, validFrom)
	}

	commitment := statement.Commitment(h.Deployment, key, h.SignIn.Salt)
	if workload, ok := doc.Machines[h.Person]; ok {
		s.Person = h.Person
		err = readWorkload(s, workload, token.Claims, commitment)
	} else {
		err = readUser(s, doc, token.Claims, commitment)
	}
	if err := cmp.Or(err, policy.CheckKeyOwner(doc, s.Person, key)); err != nil {
		return nil, err
	}

	s.Until = s.At.Add(sessionLength(doc, s))
	if doc.V >= policy.SSOVersion && !s.Machine {
		loggedInAt := min(token.Time("auth_time"), token.Time("iat").Add(maxBackdated))
		s.At = max(s.At, loggedInAt)
	}
	if s.At > latestAllowed {
		return nil, refusal.Refuse(refusal.Denied, "sign-in-future", s.Issuer, s.At)
	}
	return s, nil
}

// maxBackdated is how much later a token's login time (auth_time) may be than its issue time (iat). Entra ID backdates
// iat by five minutes, so its logins appear to happen after the token was issued.
//
// In that case, auth_time is used only to judge how recent the login is. The session's end is computed from iat, as in
// older policy formats, so that upgrading the format does not lengthen any grant.
const maxBackdated statement.Seconds = 5 * 60

func sessionLength(doc *policy.Document, s *policy.SignIn) statement.Seconds {
	if s.Machine {
		return doc.Machines[s.Person].Lasts
	}
	return doc.Issuers[s.Issuer].Lasts
}

// readWorkload checks a workload identity's token. The token's audience binds it to the signing key.
func readWorkload(s *policy.SignIn, m policy.Machine, claims idtoken.Claims, commitment string) error {
	switch {
	case m.Issuer != s.Issuer:
		return refusal.Refuse(refusal.Denied, "machine-other-issuer", s.Person, m.Issuer, s.Issuer)
	case !slices.Equal(claims.Texts("aud"), []string{commitment}):
		return refusal.Refuse(refusal.Denied, "sign-in-other-key", s.Issuer, "aud", s.Key.Fingerprint())
	}
	s.Machine = true
	s.Subject = Shorten(claims.Text("sub"))
	return checkClaims(s.Issuer, claims, m.Claims)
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

// Shorten truncates a claim's value to a length that is safe to include in an error message or a grant.
func Shorten(claim string) string { return fmt.Sprintf("%.*s", policy.MaxClaim, claim) }
