package mobile

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json/v2"
	"encoding/pem"
	"html"
	"io"
	"log/slog"
	"maps"
	"math/big"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/server/servertest"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cluster"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// site runs a real broker and a mobile approval server on loopback, with a clock that the test can move. bob and carol
// have passkeys. db-admin needs one approval and root needs two, and for each role one approval may use a passkey.
type site struct {
	*brokertest.Deployment
	t        *testing.T
	settings settings
	roots    *x509.CertPool
	brokers  *api.Client
	node     *cluster.Node
	stopped  atomic.Pointer[time.Time] // the time at which the clock is frozen, or nil if it is running
	passed   atomic.Int64              // how many seconds the test has added to the clock
	skew     atomic.Int64              // how many seconds the approval server's clock is ahead of the broker's

	page                 *server
	address              string
	stopPage, stopBroker func()
}

func (s *site) now() time.Time {
	return cmp.Or(s.stopped.Load(), new(time.Now())).Add(time.Duration(s.passed.Load()) * time.Second)
}

func (s *site) clock() statement.Time { return statement.TimeOf(s.now()) }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func newSite(t *testing.T, edit func(*policy.Document)) *site {
	t.Parallel()
	return newSerialSite(t, edit)
}

// newSerialSite is like newSite, but does not call t.Parallel.
func newSerialSite(t *testing.T, edit func(*policy.Document)) *site {
	s := &site{t: t, roots: x509.NewCertPool()}
	dir := t.TempDir()
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	s.Deployment = brokertest.New(t, func(doc *policy.Document) {
		one := doc.Brokers["b1"]
		one.Address = listener.Addr().String()
		doc.Brokers["b1"] = one
		brokertest.AddPasskeys(doc, "bob", "carol")
		editRole(doc, "db-admin", func(r *policy.Role) { r.Passkeys = 1 })
		editRole(doc, "root", func(r *policy.Role) { r.Passkeys = 1 })
		if edit != nil {
			edit(doc)
		}
	})
	s.startBroker(listener)
	s.file(s.Enrolment("db1", "db", brokertest.Key(t)))
	s.settings = settings{Certificate: filepath.Join(dir, "crt"), Key: filepath.Join(dir, "key"),
		Chain: filepath.Join(dir, "chain"), State: filepath.Join(dir, "state")}
	s.must(os.WriteFile(s.settings.Chain, must(client.FormatChainFile(s.Chain.Proofs())), 0o600))
	s.writeCertificate(brokertest.Page.Host(), s.now().Add(48*time.Hour))
	s.startPage()
	return s
}

func editRole(doc *policy.Document, name statement.RoleName, edit func(*policy.Role)) {
	role := doc.Roles[name]
	edit(&role)
	doc.Roles[name] = role
}

// background calls run in a goroutine, and cancels it when stop is called or the test ends.
func (s *site) background(run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	stop = func() { cancel(); running.Wait() }
	s.t.Cleanup(stop)
	return stop
}

func (s *site) startBroker(listener net.Listener) {
	b := servertest.Start(s.Deployment, s.clock)
	s.node = b.Node
	s.stopBroker = b.Serve(listener)
	s.brokers = must(api.NewClient(api.Config{Policy: s.Chain.Current()}))
	s.t.Cleanup(s.brokers.Close)
}

func (s *site) env() *cli.Env {
	env := &cli.Env{Getenv: func(string) string { return "" }, Random: rand.Reader, NoInput: true,
		Stderr: must(os.Create(filepath.Join(s.t.TempDir(), "stderr"))),
		Now:    func() time.Time { return s.now().Add(time.Duration(s.skew.Load()) * time.Second) }}
	s.t.Cleanup(func() { env.Stderr.Close() })
	env.OpenTerminal()
	return env
}

func (s *site) startPage() {
	env := s.env()
	env.Term = term.New(io.Discard, io.Discard, term.Options{NoInput: true, Columns: 80}) // as if started on a terminal
	page := must(open(s.t.Context(), env, s.settings, slog.New(slog.DiscardHandler)))
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	s.page = page
	s.address = listener.Addr().String()
	s.stopPage = s.background(func(ctx context.Context) { page.serve(ctx, listener) })
}

func (s *site) writeCertificate(host string, until time.Time) *x509.Certificate {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{SerialNumber: big.NewInt(until.Unix()), DNSNames: []string{host},
		NotBefore: s.now().Add(-time.Hour), NotAfter: until}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	s.must(os.WriteFile(s.settings.Certificate, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	s.must(os.WriteFile(s.settings.Key,
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))}), 0o600))
	made := must(x509.ParseCertificate(der))
	s.roots.AddCert(made)
	return made
}

func (s *site) file(proof statement.Proof) api.Answer {
	s.t.Helper()
	answer, err := s.brokers.Submit(s.t.Context(), proof)
	s.must(err)
	return answer
}

// fileRequest files a request by alice, and returns it with the path of its approval page.
func (s *site) fileRequest(role statement.RoleName, reason string) (statement.Proof, string) {
	s.t.Helper()
	request := s.SignRequest("alice", role, "db1", 3600, brokertest.Key(s.t), func(r *statement.Request) {
		r.Reason = reason
		r.Expires = r.Created.Add(statement.Day)
	})
	return request, "/r/" + string(s.file(request).Request)
}

// listPasskeys publishes a revision that lists these passkeys for a user.
func (s *site) listPasskeys(person statement.Person, keys ...statement.Key) {
	s.t.Helper()
	revision := s.SignPolicy(s.NextPolicy(func(doc *policy.Document) {
		doc.People = maps.Clone(doc.People)
		entry := doc.People[person]
		entry.Passkeys = keys
		doc.People[person] = entry
	}), "dave")
	s.file(revision)
	s.AdoptPolicy(revision)
}

// transport returns an HTTP transport that connects to the approval server, whatever host the URL names.
func (s *site) transport() *http.Transport {
	return &http.Transport{DisableKeepAlives: true,
		ExpectContinueTimeout: time.Minute, // otherwise, sending a rejected body races with the connection reset
		TLSClientConfig:       &tls.Config{RootCAs: s.roots, ServerName: brokertest.Page.Host()},
		DialContext:           func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", s.address) }}
}

// phone simulates a phone's browser, including what page.js does.
type phone struct {
	*site
	key  signtest.Passkey
	http *http.Client
}

func (s *site) phone(person statement.Person) *phone {
	return &phone{s, brokertest.Passkey(person), &http.Client{Transport: s.transport(), Jar: must(cookiejar.New(nil))}}
}

func (s *site) signedIn(person statement.Person) *phone {
	s.t.Helper()
	p := s.phone(person)
	p.tap("/sign-in", nil)
	if got := p.tap("/sign-in", nil); !got.Reload {
		s.t.Fatalf("%s could not sign in: %+v", person, got)
	}
	return p
}

func (p *phone) do(method, path, body string, edit func(*http.Request)) (*http.Response, string) {
	p.t.Helper()
	request := must(http.NewRequest(method, string(brokertest.Page)+path, strings.NewReader(body)))
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if edit != nil {
		edit(request)
	}
	response, err := p.http.Do(request)
	p.must(err)
	defer response.Body.Close()
	return response, string(must(io.ReadAll(response.Body)))
}

func (p *phone) get(path string) string {
	p.t.Helper()
	_, body := p.do(http.MethodGet, path, "", nil)
	return body
}

func (p *phone) post(path string, form url.Values) (got reply) {
	p.t.Helper()
	_, body := p.do(http.MethodPost, path, form.Encode(), nil)
	if err := json.Unmarshal([]byte(body), &got); err != nil {
		p.t.Fatalf("the response to POST %s is not JSON: %s", path, body)
	}
	return got
}

func inBase64(data []byte) []string { return []string{base64.StdEncoding.EncodeToString(data)} }

func (p *phone) sign(path string, draft reply) reply {
	p.t.Helper()
	authenticator, browser, signature := p.key.Get(draft.Challenge)
	return p.post(path, url.Values{"ticket": {draft.Ticket}, "authenticator": inBase64(authenticator),
		"client": inBase64(browser), "signature": inBase64(signature)})
}

func (p *phone) tap(path string, form url.Values) reply {
	p.t.Helper()
	draft := p.post(path+"/draft", form)
	if draft.Challenge == nil {
		return draft
	}
	return p.sign(path, draft)
}

// press presses a button on a request's page and signs with the passkey. It returns the next page, or the error message.
func (p *phone) press(link, action string, more ...string) string {
	p.t.Helper()
	form := url.Values{"action": {action}}
	for i := 0; i < len(more); i += 2 {
		form.Set(more[i], more[i+1])
	}
	return p.follow(p.tap(link, form))
}

func (p *phone) follow(got reply) string {
	p.t.Helper()
	if got.Location != "" {
		return p.get(got.Location)
	}
	return cmp.Or(got.Message, "reload")
}

// wantText checks that text contains each part. A part that begins with "!" must be absent instead.
func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		part, absent := strings.CutPrefix(part, "!")
		if strings.Contains(html.UnescapeString(text), part) == absent {
			t.Errorf("the text contains %q: got %t, want %t:\n%s", part, absent, !absent, text)
		}
	}
}

const (
	signInButton  = `id="sign-in"`
	approveButton = `value="approve"`
	denyButton    = `value="deny"`
	revokeButton  = `value="revoke"`
)
