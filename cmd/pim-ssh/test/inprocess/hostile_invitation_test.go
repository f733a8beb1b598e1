package inprocess

import (
	"bytes"
	"crypto"
	"crypto/mldsa"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/test/clitest"
	"pim-ssh/packaging/test/ports"
	"pim-ssh/packaging/test/testcache"
)

// proxiedBroker is a real broker behind a proxy that listens at the address in the policy. With the broker's identity
// key, the proxy acts as a compromised broker. With another key, it acts as a man in the middle.
type proxiedBroker struct {
	t          *testing.T
	dave       *clitest.User
	policyFile string
	chain      policy.Chain
	identity   crypto.Signer
	genuine    []byte // the broker's own certificate; it would treat any other with its key as a clone
	shown      atomic.Pointer[tls.Config]
	lies       atomic.Pointer[map[string]any] // forged responses to GET requests, by path prefix
	secret     atomic.Pointer[[]byte]         // the test fails if a request contains this
}

func startProxiedBroker(t *testing.T) *proxiedBroker {
	t.Helper()
	dir := t.TempDir()
	p := &proxiedBroker{t: t, policyFile: filepath.Join(dir, "policy.yaml"), dave: clitest.NewUser(t, t.TempDir())}
	publicPort, err := ports.Reserve()
	p.must(err)
	stop := p.runBroker("dev", "--dir", dir, "--listen", "127.0.0.1:"+publicPort)
	p.must(clitest.WaitFor(func() bool { return clitest.Exists(filepath.Join(dir, "ready")) }))
	p.want(p.dave, 0, "", "login", "--no-sso", filepath.Join(dir, "chain"), "--key", filepath.Join(dir, "keys", "dave"))
	stop()

	p.chain, err = client.ReadChain(p.read(filepath.Join(dir, "chain")))
	p.must(err)
	p.identity, err = statement.ParsePrivateKey(p.read(filepath.Join(dir, "broker", "identity")))
	p.must(err)
	listener, err := net.Listen("tcp", p.chain.Current().Brokers["dev"].Address)
	p.must(err)
	port, err := ports.Reserve()
	p.must(err)
	config := filepath.Join(dir, "broker.yaml")
	p.must(os.WriteFile(config, fmt.Appendf(nil, "dir: %s/broker\nlisten: 127.0.0.1:%s\n", dir, port), 0o600))
	p.runBroker("run", "--config", config)
	p.must(clitest.WaitFor(func() bool {
		p.genuine, err = api.Probe(t.Context(), nil, policy.Broker{Address: "127.0.0.1:" + port, Identity: p.chain.Current().Brokers["dev"].Identity})
		return err == nil
	}))

	p.configure(p.identity, nil)
	server := &http.Server{Handler: p.proxyTo("127.0.0.1:" + port), ErrorLog: quietLog()}
	go server.Serve(tls.NewListener(listener, &tls.Config{
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return p.shown.Load(), nil }}))
	t.Cleanup(func() { server.Close() })
	p.must(clitest.WaitFor(func() bool { _, _, code := p.dave.Run("status"); return code == 0 }))
	return p
}

func (p *proxiedBroker) runBroker(args ...string) (stop func()) {
	programs, err := testcache.Programs()
	p.must(err)
	cmd := exec.Command(filepath.Join(programs, "pim-brokerd"), args...)
	p.must(cmd.Start())
	stop = func() {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
	}
	p.t.Cleanup(stop)
	return stop
}

func (p *proxiedBroker) proxyTo(address string) http.Handler {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: address})
	proxy.ErrorLog = quietLog()
	proxy.Transport = &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: api.ClientTLS(api.ProtocolHTTP, []statement.Key{p.chain.Current().Brokers["dev"].Identity}, nil)}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen, _ := httputil.DumpRequest(r, true)
		if secret := p.secret.Load(); secret != nil && bytes.Contains(seen, *secret) {
			p.t.Errorf("%s %s shows the join code to the broker", r.Method, r.URL)
		}
		for path, lie := range *p.lies.Load() {
			if r.Method == http.MethodGet && strings.HasPrefix(r.URL.RequestURI(), path) {
				writeJSON(w, lie, http.StatusOK)
				return
			}
		}
		proxy.ServeHTTP(w, r)
	})
}

// configure sets the identity key that the proxy presents to new connections, and its forged responses.
func (p *proxiedBroker) configure(identity crypto.Signer, lies map[string]any) {
	own, err := api.SelfSigned(rand.Reader, identity)
	p.must(err)
	if _, isReal := identity.(*mldsa.PrivateKey); isReal {
		own.Certificate = [][]byte{p.genuine}
	}
	p.shown.Store(api.ServerTLS(own, func() []statement.Key { return nil }))
	p.lies.Store(&lies)
}

func (p *proxiedBroker) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *proxiedBroker) read(path string) []byte {
	p.t.Helper()
	data, err := os.ReadFile(path)
	p.must(err)
	return data
}

// want runs a command and returns its stdout. The test fails unless it exits with code and its stderr contains message.
func (p *proxiedBroker) want(u *clitest.User, code int, message string, args ...string) string {
	p.t.Helper()
	stdout, stderr, got := u.Run(args...)
	if got != code || !strings.Contains(stderr, message) {
		p.t.Fatalf("%v: exit %d, want %d and %q\n%s%s", args, got, code, message, stdout, stderr)
	}
	return stdout
}

// add runs user add as dave, which starts or continues an invitation. It checks the result as want does.
func (p *proxiedBroker) add(name string, code int, message string) string {
	p.t.Helper()
	return p.want(p.dave, code, message, "user", "add", name, "--policy", p.policyFile, "--no-wait", "--yes")
}

func (p *proxiedBroker) invite(name string) invite.Line {
	p.t.Helper()
	line, err := invite.Parse(strings.TrimPrefix(p.add(name, 0, "send this command"), "pim-ssh login "))
	p.must(err)
	data := []byte(line.Text()[strings.LastIndex(line.Text(), ".")+1:])
	p.secret.Store(&data)
	return line
}

// reply repeats login with a join code until the user's public key has been sent, and returns that key.
func (p *proxiedBroker) reply(u *clitest.User, line invite.Line) string {
	p.t.Helper()
	p.must(clitest.WaitFor(func() bool {
		_, stderr, _ := u.Run("login", line.Text(), "--timeout", "1s")
		return strings.Contains(stderr, "invited you as")
	}))
	return strings.Fields(string(p.read(filepath.Join(u.Env["HOME"], ".ssh", "id_ecdsa.pub"))))[1]
}

func (p *proxiedBroker) wantNotJoined(u *clitest.User) {
	p.t.Helper()
	if clitest.Exists(u.Env["XDG_STATE_HOME"]) || clitest.Exists(u.Env["XDG_CONFIG_HOME"]) {
		p.t.Error("the refused command has saved something")
	}
}

// forged returns a revision that lists key for hana. It is signed by an attacker, whose key replaces that of the steward
// dave.
func (p *proxiedBroker) forged(after policy.Chain, key statement.Key) statement.Proof {
	p.t.Helper()
	forger := clitest.NewKey(p.t)
	doc := *p.chain.Current()
	doc.People = map[statement.Person]policy.PersonEntry{"hana": {Keys: []statement.Key{key}, Account: "hana"},
		"dave": {Keys: []statement.Key{clitest.PublicKey(p.t, forger)}, Account: "dave"}}
	doc.Groups = nil
	doc.Roles = nil
	doc.Auditors = doc.Operators
	payload, err := policy.Draft(after.Next(doc, doc.Expires))
	p.must(err)
	signer, err := ssh.NewSignerFromKey(forger)
	p.must(err)
	proof, err := statement.SignPayload(statement.KindPolicy, payload, signer)
	p.must(err)
	return proof
}

func TestManInTheMiddleCannotSwapInvitedUsersKeyOrPolicy(t *testing.T) {
	t.Parallel()
	p := startProxiedBroker(t)
	line := p.invite("hana")
	hana := clitest.NewUser(t, t.TempDir())
	mallory := clitest.PublicKey(t, clitest.NewKey(t))
	guess := line // everything but the secret
	guess.Secret = [16]byte{}

	// Neither the network nor the broker can show her another policy.
	foreign := map[string]any{"/v1/policy?after=0": api.Policies{Policies: []statement.Proof{p.forged(policy.Chain{}, mallory)}}}
	for _, identity := range []crypto.Signer{clitest.NewKey(t), p.identity} {
		p.configure(identity, foreign)
		p.want(hana, 3, "did not send the policy that this join code names", "login", line.Text(), "--timeout", "1m")
	}
	// Someone in the middle cannot use her request to read the policy, and gets no further with a copy of it.
	p.configure(clitest.NewKey(t), nil)
	p.want(hana, 3, "did not send the policy that this join code names", "login", line.Text(), "--timeout", "1m")
	p.configure(clitest.NewKey(t), map[string]any{"/v1/policy?after=0": api.Policies{Policies: p.chain.Proofs()}})
	p.want(hana, 69, "key is not in the policy", "login", line.Text(), "--timeout", "1m")
	p.configure(p.identity, map[string]any{"/v1/mailboxes/": invite.SealedMail{Letter: guess.SealLetter([]byte(`{"user":"erin","from":"dave"}`))}})
	p.want(hana, 3, "forged or damaged letter", "login", line.Text(), "--timeout", "1m")
	p.wantNotJoined(hana)

	p.configure(p.identity, nil)
	key := p.reply(hana, line)
	letter := line.SealLetter([]byte(`{"user":"hana","from":"dave"}`))
	for _, swapped := range [][]byte{[]byte(mallory), guess.SealReply([]byte(mallory)), letter} {
		p.configure(p.identity, map[string]any{"/v1/mailboxes/": invite.SealedMail{Letter: letter, Reply: swapped}})
		p.add("hana", 3, "forged or damaged reply")
	}
	p.configure(clitest.NewKey(t), nil)
	p.add("hana", 69, "key is not in the policy")

	// She does not follow a revision that the stewards did not sign, although it lists her.
	revisions := []statement.Proof{p.chain.Proofs()[0], p.forged(p.chain, statement.Key("ecdsa-sha2-nistp384 "+key))}
	p.configure(p.identity, map[string]any{"/v1/policy": api.Policies{Policies: revisions}})
	p.want(hana, 3, "revision 2", "login", line.Text(), "--timeout", "1m")

	// Once dave has her key, even a broker that has learnt the line cannot replace it.
	p.configure(p.identity, nil)
	p.want(p.dave, 2, "received the key", "user", "add", "hana", "--policy", p.policyFile)
	p.configure(p.identity, map[string]any{"/v1/mailboxes/": invite.SealedMail{Letter: letter, Reply: line.SealReply([]byte(mallory))}})
	p.add("hana", 0, "hana is in the policy")
	p.configure(p.identity, nil)
	p.want(hana, 0, "you are logged in as hana", "login", line.Text(), "--timeout", "1m")
	if text := string(p.read(p.policyFile)); !strings.Contains(text, key) || strings.Contains(text, string(mallory)) {
		t.Errorf("the policy does not list her key alone:\n%s", text)
	}
}

func TestExpiredJoinCodeAddsNoUserUnlessRedeemedInTime(t *testing.T) {
	t.Parallel()
	p := startProxiedBroker(t)
	tomorrow := func() time.Time { return time.Now().Add(25 * time.Hour) }
	line := p.invite("hana")
	hana := clitest.NewUser(t, t.TempDir())
	hana.Now = tomorrow
	p.want(hana, 3, "the join code expired at", "login", line.Text(), "--timeout", "1m")
	p.wantNotJoined(hana)

	hana.Now = time.Now
	p.reply(hana, line)
	p.add("hana", 0, "hana is in the policy")
	hana.Now = tomorrow
	p.want(hana, 0, "you are logged in as hana", "login", line.Text(), "--timeout", "1m")

	// The broker still has this reply, but dave's clock decides.
	line = p.invite("ivan")
	p.reply(clitest.NewUser(t, t.TempDir()), line)
	p.dave.Now = tomorrow
	if _, stderr, _ := p.dave.Run("user", "add", "ivan", "--policy", p.policyFile, "--no-wait", "--yes"); strings.Contains(stderr, "received") ||
		!strings.Contains(stderr, "the earlier join code for ivan has expired") {
		t.Error(stderr)
	}
}

func TestJoinCodeIsCancelledIfInviteeSendsAnInvalidOrAnotherUsersKey(t *testing.T) {
	t.Parallel()
	p := startProxiedBroker(t)
	brokers, err := api.NewClient(api.Config{Policy: p.chain.Current()})
	p.must(err)
	defer brokers.Close()
	for reply, message := range map[string]string{
		string(p.chain.Current().People["alice"].Keys[0]):                   "it belongs to alice",
		string(clitest.PublicKey(t, clitest.NewKey(t))) + "\"]}\nstewards:": "cannot add the key",
	} {
		p.must(brokers.Reply(t.Context(), p.invite("hana"), []byte(reply)))
		p.add("hana", 1, message)
	}
}
