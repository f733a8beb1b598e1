package generate

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json/v2"
	"maps"
	"math/big"
	"strings"
	"sync"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// ProviderKey is a signing key of an identity provider. Its signatures are deterministic, because a token is part of
// the payload from which a grant's ID is computed.
type ProviderKey struct {
	Public idtoken.Key

	algorithm string
	sign      func(data []byte) []byte
}

var providerKeys sync.Map

// Provider returns an identity provider's ES256 signing key, derived from the name. To get a provider's genuine key,
// pass the provider's name.
func Provider(name string) ProviderKey {
	if k, isMade := providerKeys.Load(name); isMade {
		return k.(ProviderKey)
	}
	seed := sha256.Sum256([]byte("provider " + name))
	private := must(ecdsa.ParseRawPrivateKey(elliptic.P256(), seed[:]))
	k := ProviderKey{must(idtoken.KeyOf(name, private.Public())), "ES256", func(data []byte) []byte {
		digest := sha256.Sum256(data)
		var numbers struct{ R, S *big.Int }
		must(asn1.Unmarshal(must(private.Sign(nil, digest[:], crypto.SHA256)), &numbers))
		return append(numbers.R.FillBytes(make([]byte, 32)), numbers.S.FillBytes(make([]byte, 32))...)
	}}
	providerKeys.Store(name, k)
	return k
}

// rsaProvider is a second signing key of the identity provider corp. It is slow, so it signs few tokens.
var rsaProvider = sync.OnceValue(func() ProviderKey {
	key := signtest.RSA(2048)
	public := must(idtoken.KeyOf("corp-rsa", key.PublicKey().(ssh.CryptoPublicKey).CryptoPublicKey()))
	return ProviderKey{public, "RS256", func(data []byte) []byte {
		return must(key.SignWithAlgorithm(nil, data, ssh.KeyAlgoRSASHA256)).Blob
	}}
})

// Token describes the JWT of an SSO user or a CI job, before it is signed. Deployment.Sign signs it along with the
// message that carries it, and binds it to the key that signs that message.
type Token struct {
	Issuer statement.IssuerName
	By     ProviderKey
	Claims map[string]any // nil values are left out

	Issued, Authenticated statement.Time // the JWT claims iat and auth_time; a zero time omits the claim

	Binding       string         // the claim that binds the token to a key: nonce or aud
	ForKey        statement.Key  // if set, the token is issued for this key instead of the key that signs the message
	ForDeployment statement.Hash // if set, the token is issued for this deployment instead of the message's

	Tamper func(token string) string // if set, changes the token after signing

	bringsKey bool // embed the signing key in the JWT header
}

func (t *Token) clone() *Token {
	if t == nil {
		return nil
	}
	copied := *t
	copied.Claims = maps.Clone(t.Claims)
	return &copied
}

func (t *Token) shift(by statement.Seconds) {
	if t != nil {
		t.Issued = shifted(t.Issued, by)
		t.Authenticated = shifted(t.Authenticated, by)
	}
}

func shifted(t statement.Time, by statement.Seconds) statement.Time { return when(t != 0, t.Add(by)) }

// set sets a claim by its path, such as realm.roles.
func (t *Token) set(path string, value any) {
	if outer, inner, isNested := strings.Cut(path, "."); isNested {
		path = outer
		value = map[string]any{inner: value}
	}
	t.Claims[path] = value
}

// signToken signs a token that is bound to key, and records the provider's key for the model.
func (d *Deployment) signToken(t *Token, deployment statement.Hash, key statement.Key) statement.SignIn {
	salt := nonce(d.Rand)
	claims := maps.Clone(t.Claims)
	commitment := statement.Commitment(cmp.Or(t.ForDeployment, deployment), cmp.Or(t.ForKey, key), salt)
	if others, isList := claims[t.Binding].([]string); isList {
		claims[t.Binding] = append([]string{commitment}, others...)
	} else {
		claims[t.Binding] = commitment
	}

	claims["iat"] = when[any](t.Issued != 0, int64(t.Issued))
	claims["auth_time"] = when[any](t.Authenticated != 0, int64(t.Authenticated))
	claims["exp"] = int64(t.Issued.Add(statement.Day))
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })

	header := map[string]any{"alg": t.By.algorithm, "kid": t.By.Public.ID}
	if t.bringsKey {
		header["jwk"] = jose.JSONWebKey{Key: must(t.By.Public.Parse())}
	}
	signed := tokenPart(header) + "." + tokenPart(claims)
	token := signed + "." + base64.RawURLEncoding.EncodeToString(t.By.sign([]byte(signed)))
	d.record.tokens[token] = t.By.Public.Public
	if t.Tamper != nil {
		token = t.Tamper(token)
	}
	return statement.SignIn{Issuer: t.Issuer, Token: token, Salt: salt}
}

func tokenPart(members map[string]any) string {
	return base64.RawURLEncoding.EncodeToString(encode(members))
}

// encode returns the canonical JSON of a value, whether or not the value is valid.
func encode(value any) []byte { return must(json.Marshal(value, json.Deterministic(true))) }
