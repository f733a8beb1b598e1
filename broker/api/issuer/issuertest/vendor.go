package issuertest

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"maps"
	"math/big"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"
)

// Shape describes what a real vendor's identity provider serves: its discovery document, its keys and its ID tokens.
// The URLs in it are the vendor's real ones.
type Shape struct {
	Discovery Claims
	// Keys maps each URL to templates for the JSON Web Keys that it serves. The mock adds the RSA modulus (n) and
	// exponent (e) to each. If a template has an x5c member, the mock fills in a certificate.
	Keys map[string][]Claims
	Bits int // size of the RSA keys; 0 means 2048

	Client, Secret string
	Header         Claims              // the ID token's header; its kid selects the signing key
	Token          Claims              // the ID token's claims; the mock adds iss and nonce
	Times          map[string]int64    // time claims such as "exp", as offsets in seconds from now
	Scopes         map[string][]string // for each scope, the claims that are sent only if it is requested
}

// Vendor is a mock that imitates a real vendor's identity provider, as described by a Shape. It supports the
// authorization code flow with PKCE, and logs in a single user without showing a login page.
type Vendor struct {
	*Server
	shape    Shape
	signer   jose.Signer
	requests map[string]url.Values // authorization requests by code, until the code is redeemed
}

// NewVendor starts the mock on loopback, until the test ends.
func NewVendor(t testing.TB, shape Shape) *Vendor {
	t.Helper()
	v := &Vendor{Server: newServer(t, loopback(t), ""), shape: shape, signer: shape.signer(t), requests: map[string]url.Values{}}

	discovery := maps.Clone(shape.Discovery)
	for name, value := range discovery {
		if address, _ := value.(string); strings.Contains(address, "://") {
			discovery[name] = v.Local(address)
		}
	}
	documents := map[string]Claims{strings.TrimSuffix(v.endpoint("issuer"), "/") + "/.well-known/openid-configuration": discovery}
	for address, keys := range shape.Keys {
		documents[v.Local(address)] = shape.keySet(t, keys)
	}

	v.serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch document, isDocument := documents[v.URL+r.RequestURI]; {
		case isDocument:
			writeJSON(w, document)
		case v.URL+r.URL.Path == v.endpoint("authorization_endpoint"):
			v.authorize(w, r)
		case v.URL+r.URL.Path == v.endpoint("token_endpoint"):
			v.token(w, r)
		default:
			http.NotFound(w, r)
		}
	}))
	return v
}

// Local rewrites one of the vendor's real URLs to point to the mock. If the URL's host is not the issuer's, it is kept
// in the path: https://other.example/keys becomes MOCK/other.example/keys. A URL with the wrong host therefore gets a
// 404.
func (v *Vendor) Local(address string) string {
	_, rest, _ := strings.Cut(address, "://")
	if host := strings.Split(v.shape.Discovery["issuer"].(string), "/")[2]; strings.HasPrefix(rest+"/", host+"/") {
		return v.URL + rest[len(host):]
	}
	return v.URL + "/" + rest
}

// SwitchUser replaces these claims in all later tokens.
func (v *Vendor) SwitchUser(claims Claims) {
	v.mu.Lock()
	defer v.mu.Unlock()
	maps.Copy(v.shape.Token, claims)
}

func (v *Vendor) endpoint(name string) string { return v.Local(v.shape.Discovery[name].(string)) }

func (v *Vendor) authorize(w http.ResponseWriter, r *http.Request) {
	request := r.URL.Query()
	code := rand.Text()
	v.mu.Lock()
	v.requests[code] = request
	v.mu.Unlock()
	answer := url.Values{"code": {code}, "state": request["state"]}
	if v.shape.Discovery["authorization_response_iss_parameter_supported"] == true {
		answer.Set("iss", v.endpoint("issuer"))
	}
	http.Redirect(w, r, request.Get("redirect_uri")+"?"+answer.Encode(), http.StatusFound)
}

func (v *Vendor) token(w http.ResponseWriter, r *http.Request) {
	code := r.PostFormValue("code")
	v.mu.Lock()
	request := v.requests[code]
	delete(v.requests, code)
	v.mu.Unlock()

	switch token, err := v.idToken(request); {
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	case r.PostFormValue("client_id") != v.shape.Client || r.PostFormValue("client_secret") != v.shape.Secret:
		http.Error(w, "wrong client or secret", http.StatusUnauthorized)
	case oauth2.S256ChallengeFromVerifier(r.PostFormValue("code_verifier")) != request.Get("code_challenge"):
		http.Error(w, "wrong code or verifier", http.StatusBadRequest)
	default:
		writeJSON(w, Claims{"token_type": "Bearer", "access_token": rand.Text(), "id_token": token})
	}
}

func (v *Vendor) idToken(request url.Values) (string, error) {
	claims := Claims{"iss": v.endpoint("issuer"), "nonce": request.Get("nonce")}
	v.mu.Lock()
	maps.Copy(claims, v.shape.Token)
	v.mu.Unlock()
	now := time.Now().Unix()
	for name, offset := range v.shape.Times {
		claims[name] = now + offset
	}
	for scope, names := range v.shape.Scopes {
		if !slices.Contains(strings.Fields(request.Get("scope")), scope) {
			maps.DeleteFunc(claims, func(name string, _ any) bool { return slices.Contains(names, name) })
		}
	}
	return signWith(v.signer, claims)
}

func (s Shape) signer(t testing.TB) jose.Signer {
	key := jose.SigningKey{Algorithm: jose.SignatureAlgorithm(s.Header["alg"].(string)), Key: s.privateKey(t, s.Header["kid"])}
	if key.Algorithm == jose.HS256 {
		key.Key = []byte(rand.Text() + rand.Text())
	}
	var options jose.SignerOptions
	for name, value := range s.Header {
		options.WithHeader(jose.HeaderKey(name), value)
	}
	signer, err := jose.NewSigner(key, &options)
	check(t, err)
	return signer
}

func (s Shape) keySet(t testing.TB, templates []Claims) Claims {
	if len(templates) == 0 {
		return Claims{} // like Authentik, omit the "keys" member if there are no keys
	}
	var keys []Claims
	for _, template := range templates {
		key := maps.Clone(template)
		private := s.privateKey(t, template["kid"])
		key["n"] = base64.RawURLEncoding.EncodeToString(private.N.Bytes())
		key["e"] = "AQAB"
		if _, has := key["x5c"]; has {
			certificate := &x509.Certificate{SerialNumber: big.NewInt(1)}
			der, err := x509.CreateCertificate(rand.Reader, certificate, certificate, private.Public(), private)
			check(t, err)
			key["x5c"] = [][]byte{der}
		}
		keys = append(keys, key)
	}
	return Claims{"keys": keys}
}

// rsaKeys caches RSA keys for all mocks, because they are slow to generate. There are two keys of each size. One signs
// tokens, and the other stands in for all other keys in a provider's key set.
var rsaKeys sync.Map

func (s Shape) privateKey(t testing.TB, kid any) *rsa.PrivateKey {
	kind := struct {
		bits  int
		signs bool
	}{cmp.Or(s.Bits, 2048), kid == s.Header["kid"]}
	key, has := rsaKeys.Load(kind)
	if !has {
		generated, err := rsa.GenerateKey(rand.Reader, kind.bits)
		check(t, err)
		key, _ = rsaKeys.LoadOrStore(kind, generated)
	}
	return key.(*rsa.PrivateKey)
}
