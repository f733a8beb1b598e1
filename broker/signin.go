package broker

import (
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/statement"
)

// Identify checks that a message was really signed by the user whom it names. Either the policy must list the signing
// key or passkey for that user, or the message must carry an SSO token that was issued for the key.
//
// It returns the details of the SSO login, or nil if there is no token. To check what the user may do, the caller must
// use the view of the policy that Document.As returns for that login.
//
// Identify does not know the current time, and a signer can backdate a message. A caller that has a clock must
// therefore also check that the SSO login has not expired (SignIn.Until).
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
