package broker

import (
	"maps"
	"slices"

	"pim-ssh/broker/idtoken/claims"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Identify checks that the user whom a message names really signed it: either with a key or passkey that the policy
// lists for them, or with a key that their SSO token commits to. It returns the SSO login, or nil if there is no token.
// The caller must pass that result to Document.As before it checks what the user may do.
//
// Identify has no clock, and the signer chooses the time in the message. A caller that has a clock must also compare it
// with the login's Until.
func Identify(c policy.Chain, o statement.Opened) (*policy.SignIn, error) {
	h := o.Body.Header()
	if o.Signers[0].ByPasskey() {
		return nil, checkPasskey(c.Current(), o)
	}
	if h.SignIn.IsZero() {
		return nil, CheckSigner(c.Current(), o)
	}
	return claims.Verify(c, h, o.Signers[0].Key)
}

// SignInsOf returns the SSO tokens in a grant proof's request and decisions. It verifies none of them.
func SignInsOf(d Dossier) []statement.SignIn {
	var all []statement.SignIn
	r, _, err := statement.OpenAs[statement.Request](d.Request)
	if err == nil && !r.SignIn.IsZero() {
		all = append(all, r.SignIn)
	}
	for _, p := range d.Decisions[:min(len(d.Decisions), MaxDecisions)] {
		decision, _, err := statement.OpenAs[statement.Decision](p)
		if err == nil && !decision.SignIn.IsZero() {
			all = append(all, decision.SignIn)
		}
	}
	return all
}

// IssuersOf returns the sorted names of the identity providers whose keys must be fetched to verify a grant proof.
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
