package brokertest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// Claims is the payload of a JWT.
type Claims map[string]any

// Provider signs whatever tokens a test wants, as a compromised identity provider would. It has no server.
type Provider struct {
	T       testing.TB
	Name    statement.IssuerName
	Private *ecdsa.PrivateKey
	Key     idtoken.Key
}

// NewProvider makes a provider with a fresh key.
func NewProvider(t testing.TB, name statement.IssuerName) *Provider {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	key, err := idtoken.KeyOf(Nonce(), private.Public())
	if err != nil {
		t.Fatal(err)
	}
	return &Provider{T: t, Name: name, Private: private, Key: key}
}

// Issuer returns the provider's entry for a policy. It lists the signing key, so that no keys are fetched.
func (p *Provider) Issuer() policy.Issuer {
	return policy.Issuer{URL: "https://" + string(p.Name) + ".test", Keys: []idtoken.Key{p.Key}, Client: "pim-ssh",
		Subject: "sub", Name: "preferred_username", Account: "preferred_username", Groups: "groups",
		SecondFactor: map[string][]string{"amr": {"mfa"}}, Lasts: statement.Day}
}

// AddTo lists the provider in a policy, and gives each listed user the subject "id-NAME".
func (p *Provider) AddTo(doc *policy.Document) {
	if doc.Issuers == nil {
		doc.Issuers = map[statement.IssuerName]policy.Issuer{}
	}
	doc.Issuers[p.Name] = p.Issuer()
	for person, entry := range doc.People {
		if entry.Subjects == nil {
			entry.Subjects = map[statement.IssuerName]string{}
		}
		entry.Subjects[p.Name] = "id-" + string(person)
		doc.People[person] = entry
	}
}

// Token returns a signed JWT with the claims, leaving out those whose value is nil.
func (p *Provider) Token(claims Claims) string {
	p.T.Helper()
	for name, value := range claims {
		if value == nil {
			delete(claims, name)
		}
	}

	payload, err := json.Marshal(claims, jsontext.AllowInvalidUTF8(true), jsontext.PreserveRawStrings(true))
	p.must(err)
	key := jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: p.Private, KeyID: p.Key.ID}}
	signer, err := jose.NewSigner(key, nil)
	p.must(err)
	signed, err := signer.Sign(payload)
	p.must(err)
	token, err := signed.CompactSerialize()
	p.must(err)
	return token
}

// SignIn returns a new SSO token for the named user, bound to the given SSH key. The token's subject is "id-NAME".
// Claims in the argument "more", such as "groups", are added to the default claims or replace them.
func (p *Provider) SignIn(deployment statement.Hash, name string, key ssh.Signer, more Claims) statement.SignIn {
	p.T.Helper()
	return p.commit(deployment, key, "nonce", Claims{"aud": "pim-ssh", "sub": "id-" + name, "preferred_username": name,
		"auth_time": int64(Now())}, more)
}

// MachineSignIn is like SignIn, for a workload identity with these claims.
func (p *Provider) MachineSignIn(deployment statement.Hash, key ssh.Signer, claims Claims) statement.SignIn {
	p.T.Helper()
	return p.commit(deployment, key, "aud", Claims{"sub": "job"}, claims)
}

func (p *Provider) commit(deployment statement.Hash, key ssh.Signer, claim string, claims, more Claims) statement.SignIn {
	p.T.Helper()
	public, err := statement.KeyOf(key.PublicKey())
	p.must(err)
	salt := Nonce()
	claims[claim] = statement.Commitment(deployment, public, salt)
	claims["iss"] = p.Issuer().URL
	claims["iat"] = int64(Now())
	claims["exp"] = int64(Now()) + 3600
	for name, value := range more {
		claims[name] = value
	}
	return statement.SignIn{Issuer: p.Name, Token: p.Token(claims), Salt: salt}
}

func (p *Provider) must(err error) {
	p.T.Helper()
	if err != nil {
		p.T.Fatal(err)
	}
}

// SignedIn logs a user in with SSO: their later messages are signed with the given key and carry the token s. This also
// works for a user whom the policy does not list.
func (d *Deployment) SignedIn(p statement.Person, key ssh.Signer, s statement.SignIn) {
	if d.signIns == nil {
		d.signIns = map[statement.Person]statement.SignIn{}
	}
	d.Keys[p] = key
	d.signIns[p] = s
}

// Join creates an SSO user with a new key and the given groups, and returns their full name, such as zoe@corp.
func (d *Deployment) Join(p *Provider, name string, groups ...string) statement.Person {
	d.T.Helper()
	person, err := statement.DirectoryPerson(statement.EscapeName(name, "id-"+name), p.Name)
	d.must(err)
	key := Key(d.T)
	d.SignedIn(person, key, p.SignIn(d.Chain.Deployment(), name, key, Claims{"groups": groups}))
	return person
}
