package policy

import (
	"slices"

	"pim-ssh/broker/idtoken"
	"pim-ssh/broker/statement"
)

// Issuer is an OpenID Connect provider whose tokens count. One without Client speaks for machines only, and has none of
// the fields after it. Claims are named by their paths, as in package idtoken.
type Issuer struct {
	URL     string        `json:"url"`               // exactly as its tokens have it in iss
	KeysURL string        `json:"keys_url,omitzero"` // where each judge fetches its keys
	Keys    []idtoken.Key `json:"keys,omitempty"`    // in place of KeysURL
	CA      string        `json:"ca,omitzero"`       // certificates in PEM, in place of the system's

	Client string `json:"client,omitzero"` // the only audience of people's tokens
	// some providers want one from programs on a desktop too; it is as public as the policy
	ClientSecret string            `json:"client_secret,omitzero"`
	Scopes       []string          `json:"scopes,omitempty"` // what pim-ssh login asks for beside openid
	Subject      string            `json:"subject,omitzero"` // the claim that is one human's for ever
	Name         string            `json:"name,omitzero"`    // the claim by which people know them
	Account      string            `json:"account,omitzero"` // the claim with their login on hosts; "": they have none
	Groups       string            `json:"groups,omitzero"`  // the claim with their groups
	Domain       string            `json:"domain,omitzero"`  // "@" and this are cut from the end of name and account
	Claims       map[string]string `json:"claims,omitempty"` // what every token must say
	// a token shows a second factor if one of these claims has one of its values
	SecondFactor map[string][]string `json:"second_factor,omitempty"`
	SinceIssued  bool                `json:"since_issued,omitzero"` // a sign-in dates from iat, not from auth_time
	Lasts        statement.Seconds   `json:"lasts,omitzero"`        // no window ends later after a sign-in that it rests on
}

// Machine is a pipeline or a cloud's instance: whoever shows a token of Issuer that has exactly these Claims. It may ask
// like a person of its name. It has no account of its own, and never approves.
type Machine struct {
	Issuer statement.IssuerName `json:"issuer"`
	Claims map[string]string    `json:"claims"`
	Lasts  statement.Seconds    `json:"lasts"` // no window ends later after its token was issued
}

// KeySource says where an issuer's keys come from. Keys that came from elsewhere never count for it.
type KeySource struct {
	URL string `json:"url"`
	CA  string `json:"ca,omitzero"`
}

// KeySource returns where the issuer's keys are fetched. Its URL is empty if the policy lists them.
func (i Issuer) KeySource() KeySource { return KeySource{i.KeysURL, i.CA} }

// KeySet is keys that a judge has fetched.
type KeySet struct {
	From KeySource     `json:"from"`
	Keys []idtoken.Key `json:"keys"`
}

// WithKeys returns the chain of a judge who believes these keys of providers, and no others. Later and earlier revisions
// of the chain keep them. The caller must not change them.
func (c Chain) WithKeys(sets []KeySet) Chain {
	c.keys = sets
	return c
}

// KeysOf returns the keys that may have signed an issuer's tokens.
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
