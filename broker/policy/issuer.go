package policy

import (
	"slices"

	"pim-ssh/broker/idtoken"
	"pim-ssh/broker/statement"
)

// Issuer is an identity provider (OIDC) whose tokens the policy accepts. One without Client is only for workload
// identities, and has none of the fields after Client. Claims are named by their paths, as in package idtoken.
type Issuer struct {
	URL     string        `json:"url"`               // must equal the iss claim of its tokens
	KeysURL string        `json:"keys_url,omitzero"` // where each verifier fetches its keys
	Keys    []idtoken.Key `json:"keys,omitempty"`    // instead of KeysURL
	CA      string        `json:"ca,omitzero"`       // PEM roots to trust instead of the system's

	Client string `json:"client,omitzero"` // the only audience of users' tokens
	// ClientSecret is for providers that require one even from desktop programs. It is as public as the policy.
	ClientSecret string            `json:"client_secret,omitzero"`
	Scopes       []string          `json:"scopes,omitempty"` // what pim-ssh login requests besides openid
	Subject      string            `json:"subject,omitzero"` // the claim with the user's permanent ID
	Name         string            `json:"name,omitzero"`    // the claim with their user name
	Account      string            `json:"account,omitzero"` // the claim with their login on hosts; "": they have none
	Groups       string            `json:"groups,omitzero"`  // the claim with their groups
	Domain       string            `json:"domain,omitzero"`  // "@Domain" is stripped from names and accounts
	Claims       map[string]string `json:"claims,omitempty"` // claim values that every token must have
	// a token shows MFA if one of these claims has one of its values
	SecondFactor map[string][]string `json:"second_factor,omitempty"`
	SinceIssued  bool                `json:"since_issued,omitzero"` // an SSO login dates from iat, not from auth_time
	// Lasts is the length of an SSO session. A grant ends no later than the sessions that it depends on.
	Lasts statement.Seconds `json:"lasts,omitzero"`
}

// Machine is a workload identity, such as a CI job or a cloud instance: whoever presents a token from Issuer with
// exactly these values of Claims. It requests roles under its name, as a user does. It has no account of its own, and
// can never approve.
type Machine struct {
	Issuer statement.IssuerName `json:"issuer"`
	Claims map[string]string    `json:"claims"`
	Lasts  statement.Seconds    `json:"lasts"` // a window ends at most this long after its token was issued
}

// KeySource says where an identity provider's keys come from. Keys from any other source never verify its tokens.
type KeySource struct {
	URL string `json:"url"`
	CA  string `json:"ca,omitzero"`
}

// KeySource returns where the identity provider's keys are fetched. Its URL is empty if the policy lists them.
func (i Issuer) KeySource() KeySource { return KeySource{i.KeysURL, i.CA} }

// KeySet holds the keys that a verifier, such as a host or a broker, has fetched from one source.
type KeySet struct {
	From KeySource     `json:"from"`
	Keys []idtoken.Key `json:"keys"`
}

// WithKeys returns a chain that trusts these fetched keys of identity providers, instead of any that it had before.
// Chains that are derived from it keep them. The caller must not change them.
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
