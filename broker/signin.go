package broker

import (
	"maps"
	"slices"

	"pim-ssh/broker/idtoken/claims"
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
	return claims.Verify(c, h, o.Signers[0].Key)
}

// SignInsOf returns the sign-ins in a dossier's statements. It verifies none of them.
func SignInsOf(d Dossier) []statement.SignIn {
	var all []statement.SignIn
	if r, _, err := statement.OpenAs[statement.Request](d.Request); err == nil && !r.SignIn.IsZero() {
		all = append(all, r.SignIn)
	}
	for _, p := range d.Decisions[:min(len(d.Decisions), MaxDecisions)] {
		if decision, _, err := statement.OpenAs[statement.Decision](p); err == nil && !decision.SignIn.IsZero() {
			all = append(all, decision.SignIn)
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
