package simulate

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"encoding/json/v2"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// providerKey returns the throw-away key that signs the tokens of every issuer.
func providerKey() (*ecdsa.PrivateKey, idtoken.Key) {
	seed := sha256.Sum256([]byte("pim-ssh policy test: provider"))
	private, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), seed[:])
	if err != nil {
		panic(err) // unreachable: this fixed seed is a valid P-256 private key
	}
	public, err := idtoken.KeyOf("", private.Public())
	if err != nil {
		panic(err) // unreachable: idtoken supports P-256
	}
	return private, public
}

// withThrowAwayKey returns the issuers with their keys replaced by providerKey.
func withThrowAwayKey(issuers map[statement.IssuerName]policy.Issuer) map[statement.IssuerName]policy.Issuer {
	issuers = maps.Clone(issuers)
	for name, issuer := range issuers {
		_, public := providerKey()
		issuer.KeysURL = ""
		issuer.Keys = []idtoken.Key{public}
		issuers[name] = issuer
	}
	return issuers
}

// signedIn returns the message header h with the given user as its author. If the scenario says that the user logged in
// with SSO, it also adds a simulated ID token that is bound to the signing key.
func (d *deployment) signedIn(h statement.Head, person statement.Person, s policyfile.SignIn, key ssh.Signer) (statement.Head, error) {
	h.Person = person
	if s.Issuer == "" {
		return h, nil
	}

	payload, err := json.Marshal(d.claims(h, s, statement.Commitment(h.Deployment, publicOf(key), h.Nonce)))
	if err != nil {
		return h, err
	}

	private, _ := providerKey()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: private}, nil)
	if err != nil {
		return h, err
	}
	signed, err := signer.Sign(payload)
	if err != nil {
		return h, err
	}

	h.SignIn = statement.SignIn{Issuer: s.Issuer, Salt: h.Nonce}
	h.SignIn.Token, err = signed.CompactSerialize()
	return h, err
}

// claims returns the claims of a simulated SSO token. It builds no nested JSON: a claim with the path "a.b" is stored
// under the top-level key "a.b". If two of the provider's settings name the same claim, the value that is assigned last
// below wins.
func (d *deployment) claims(h statement.Head, s policyfile.SignIn, commitment string) map[string]any {
	issuer := d.doc.Issuers[s.Issuer]
	claims := map[string]any{"sub": "simulated " + string(h.Person)}
	demanded := issuer.Claims
	if m, is := d.doc.Machines[h.Person]; is {
		demanded = m.Claims
		claims["aud"] = commitment
	} else {
		maps.Copy(claims, d.claimsOfPerson(h.Person, s))
		claims["aud"] = issuer.Client
		claims["nonce"] = commitment
	}
	for claim, value := range demanded {
		claims[claim] = value
	}

	at := int64(h.Created.Add(-s.Ago))
	claims["iss"] = issuer.URL
	claims["iat"] = at
	claims["auth_time"] = at
	return claims
}

func (d *deployment) claimsOfPerson(person statement.Person, s policyfile.SignIn) map[string]any {
	issuer := d.doc.Issuers[s.Issuer]
	name := strings.TrimSuffix(string(person), "@"+string(s.Issuer))
	claims := map[string]any{issuer.Subject: "simulated " + name}
	claims[issuer.Account] = fmt.Sprintf("simulated-%.8s", statement.HashOf([]byte(name)))
	claims[issuer.Name] = name
	if entry, listed := d.doc.People[person]; listed {
		claims[issuer.Subject] = entry.Subjects[s.Issuer]
	}

	groups := []string{}
	for _, group := range s.Groups {
		groups = append(groups, strings.TrimPrefix(string(group), string(s.Issuer)+":"))
	}
	claims[issuer.Groups] = groups

	if s.SecondFactor {
		claim := slices.Min(slices.Collect(maps.Keys(issuer.SecondFactor)))
		claims[claim] = issuer.SecondFactor[claim][:1]
	}
	delete(claims, "") // if the provider's settings give no name for a claim, the code above stored it under ""
	return claims
}
