package policy

import (
	"slices"

	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// Issuer is an identity provider (OIDC) whose tokens the policy accepts. The fields from Client onwards are for users'
// logins, and are all empty if the provider is only for workload identities.
//
// A field that names a claim may use a path such as "a.b" for a nested claim; see idtoken.Claims.
type Issuer struct {
	URL     string        `json:"url"`               // must equal the iss claim in the provider's tokens
	KeysURL string        `json:"keys_url,omitzero"` // where each verifier fetches the provider's keys
	Keys    []idtoken.Key `json:"keys,omitempty"`    // inline keys, as an alternative to KeysURL
	CA      string        `json:"ca,omitzero"`       // PEM roots to trust instead of the system's

	Client string `json:"client,omitzero"` // the OIDC client ID, which is the audience of users' tokens
	// ClientSecret is for providers that require a secret even from desktop programs. Anyone who can read the policy
	// can see it.
	ClientSecret string            `json:"client_secret,omitzero"`
	Scopes       []string          `json:"scopes,omitempty"` // what pim-ssh login requests besides openid
	Subject      string            `json:"subject,omitzero"` // the claim with the user's permanent ID
	Name         string            `json:"name,omitzero"`    // the claim with the user's name
	Account      string            `json:"account,omitzero"` // the claim with the user's Unix account; if empty, users get no account
	Groups       string            `json:"groups,omitzero"`  // the claim with the user's groups
	Domain       string            `json:"domain,omitzero"`  // "@Domain" is stripped from names and accounts
	Claims       map[string]string `json:"claims,omitempty"` // claim values that every token must have
	// SecondFactor maps claim names to the values that indicate MFA. One matching value in a token is enough.
	SecondFactor map[string][]string `json:"second_factor,omitempty"`
	SinceIssued  bool                `json:"since_issued,omitzero"` // take the login time from the iat claim instead of auth_time
	// Lasts is the length of an SSO session. A grant ends no later than the sessions that it depends on.
	Lasts statement.Seconds `json:"lasts,omitzero"`
}

// Machine is a workload identity, such as a CI job or a cloud instance. A workload has this identity if it presents a
// token from the given identity provider, and each of the given claims matches exactly.
//
// A workload requests roles under the identity's name, as a user does. It has no personal Unix account, and can never
// approve.
type Machine struct {
	Issuer statement.IssuerName `json:"issuer"`
	Claims map[string]string    `json:"claims"`
	Lasts  statement.Seconds    `json:"lasts"` // a grant ends at most this long after the workload's token was issued
}

// KeySource says where an identity provider's keys come from. Keys from any other source never verify its tokens.
type KeySource struct {
	URL string `json:"url"`
	CA  string `json:"ca,omitzero"`
}

// KeySource returns where the identity provider's keys are fetched from. The URL is empty if the policy lists the keys
// inline.
func (i Issuer) KeySource() KeySource { return KeySource{i.KeysURL, i.CA} }

// KeySet holds the keys that a verifier, such as a host or a broker, has fetched from one source.
type KeySet struct {
	From KeySource     `json:"from"`
	Keys []idtoken.Key `json:"keys"`
}

// WithKeys returns a chain that trusts the given identity provider keys instead of any fetched earlier. Chains derived
// from the result inherit the keys. The caller must not modify the key sets.
func (c Chain) WithKeys(sets []KeySet) Chain {
	c.keys = sets
	return c
}

// KeysOf returns the keys that may have signed an identity provider's tokens.
func (c Chain) KeysOf(i Issuer) []idtoken.Key {
	if i.KeysURL == "" {
		return i.Keys
	}
	var keys []idtoken.Key
	for _, set := range c.keys {
		if set.From == i.KeySource() {
			keys = slices.Concat(keys, set.Keys)
		}
	}
	return keys
}
