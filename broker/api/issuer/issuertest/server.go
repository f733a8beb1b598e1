package issuertest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"pim-ssh/broker/policy"
)

// Claims is the payload of a token.
type Claims = map[string]any

// Server is the part that all mock providers share: a URL, a TLS certificate, signing keys and a clock.
type Server struct {
	URL     string // the provider's URL, which is also the "iss" claim of its tokens
	KeysURL string
	CA      string // this server's self-signed TLS certificate, in PEM

	https   *httptest.Server
	down    atomic.Bool
	fetches atomic.Int64

	// This lock guards the fields below, and the fields of the mock that embeds this Server. It is never held for the
	// duration of an HTTP request.
	mu   sync.Mutex
	keys []jose.JSONWebKey // private keys; the last one signs new tokens
	now  func() time.Time  // nil means the real clock
}

func loopback(t testing.TB) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	return listener
}

func newServer(t testing.TB, listener net.Listener, keysPath string) *Server {
	t.Helper()
	s := &Server{URL: "https://" + listener.Addr().String()}
	s.KeysURL = s.URL + keysPath
	s.Rotate(t)
	certificate := selfSigned(t, listener.Addr().(*net.TCPAddr).IP)
	s.CA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Certificate[0]}))
	s.https = &httptest.Server{Listener: outageListener{listener, &s.down},
		TLS:    &tls.Config{Certificates: []tls.Certificate{certificate}},
		Config: &http.Server{ErrorLog: log.New(io.Discard, "", 0)}}
	return s
}

// serve starts serving handler over TLS until the test ends.
func (s *Server) serve(t testing.TB, handler http.Handler) {
	s.https.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.URL+r.URL.Path == s.KeysURL {
			s.fetches.Add(1)
		}
		handler.ServeHTTP(w, r)
	})
	s.https.StartTLS()
	t.Cleanup(s.https.Close)
}

// selfSigned returns a self-signed TLS certificate. It is valid from 1970 until a century from now, so that it works
// with any fake clock.
func selfSigned(t testing.TB, ip net.IP) tls.Certificate {
	t.Helper()
	key := newKey(t)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), IPAddresses: []net.IP{ip},
		NotBefore: time.Unix(0, 0), NotAfter: time.Now().AddDate(100, 0, 0), IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature}
	template.Subject.CommonName = "issuertest " + rand.Text()
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	check(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

func newKey(t testing.TB) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	return key
}

// outageListener closes every new connection while the server is down. It keeps listening, so that no other test can
// take the port.
type outageListener struct {
	net.Listener
	down *atomic.Bool
}

func (l outageListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || !l.down.Load() {
			return conn, err
		}
		conn.Close()
	}
}

// Issuer returns the policy entry for this server as an identity provider for workloads.
func (s *Server) Issuer() policy.Issuer {
	return policy.Issuer{URL: s.URL, KeysURL: s.KeysURL, CA: s.CA}
}

// Down simulates an outage: it closes all connections, and drops new ones until Up is called.
func (s *Server) Down() {
	s.down.Store(true)
	s.https.CloseClientConnections()
}

// Up ends an outage.
func (s *Server) Up() { s.down.Store(false) }

// Fetches returns the number of requests for the key set so far.
func (s *Server) Fetches() int { return int(s.fetches.Load()) }

// Rotate makes a new ES256 key, which signs from now on. The key set lists the older ones until Withdraw.
func (s *Server) Rotate(t testing.TB) {
	t.Helper()
	s.RotateTo(jose.SigningKey{Algorithm: jose.ES256, Key: newKey(t)})
}

// RotateTo is like Rotate, but uses the given private key.
func (s *Server) RotateTo(key jose.SigningKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys = append(s.keys,
		jose.JSONWebKey{Key: key.Key, Algorithm: string(key.Algorithm), KeyID: rand.Text(), Use: "sig"})
}

// Withdraw removes all keys but the newest from the key set.
func (s *Server) Withdraw() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys = s.keys[len(s.keys)-1:]
}

// KeySet returns the JSON that KeysURL serves. It does not count towards Fetches.
func (s *Server) KeySet() []byte {
	data, err := json.Marshal(jose.JSONWebKeySet{Keys: s.publicKeys()})
	if err != nil {
		panic(err)
	}
	return data
}

func (s *Server) publicKeys() []jose.JSONWebKey {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := slices.Clone(s.keys)
	for i, key := range keys {
		keys[i] = key.Public()
	}
	return keys
}

func (s *Server) signingKey() jose.JSONWebKey {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keys[len(s.keys)-1]
}

// SetClock replaces the clock by which tokens are dated.
func (s *Server) SetClock(now func() time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now = now
}

// clock returns the server's time, and whether it is the real one.
func (s *Server) clock() (now time.Time, isReal bool) {
	s.mu.Lock()
	read := s.now
	s.mu.Unlock()
	if read == nil {
		return time.Now(), true
	}
	return read(), false
}

// Sign returns a token with exactly these claims, signed with the newest key.
func (s *Server) Sign(t testing.TB, claims Claims) string {
	t.Helper()
	token, err := s.sign(claims)
	check(t, err)
	return token
}

func (s *Server) sign(claims Claims) (string, error) {
	key := s.signingKey()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(key.Algorithm), Key: key},
		new(jose.SignerOptions).WithType("JWT"))
	if err != nil {
		return "", err
	}
	return signWith(signer, claims)
}

func signWith(signer jose.Signer, claims Claims) (string, error) {
	payload, err := json.Marshal(claims)
	if err != nil {
		return "", err
	}
	signed, err := signer.Sign(payload)
	if err != nil {
		return "", err
	}
	return signed.CompactSerialize()
}

func writeJSON(w http.ResponseWriter, object Claims) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(object) // a failed write shows up as an error in the client
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
