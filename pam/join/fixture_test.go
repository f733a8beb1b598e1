package join

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/servertest"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/uplinktest"
)

// site is a deployment with a real broker behind a proxy on loopback, which has the broker's key. The proxy forwards
// every request, unless the test overrides the answer.
type site struct {
	*brokertest.Pools
	t       *testing.T
	node    *cluster.Node
	broker  http.Handler
	address string
	lie     atomic.Pointer[http.HandlerFunc]
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{t: t}
	front := servertest.Listen(t)
	s.address = front.Addr().String()
	s.Pools = brokertest.NewWithPools(t, func(doc *policy.Document) {
		b1 := doc.Brokers["b1"]
		b1.Address = s.address
		doc.Brokers["b1"] = b1
	})
	b := servertest.Start(s.Deployment, brokertest.Now)
	s.node = b.Node
	s.broker = b.API
	servertest.ServeHandler(t, front, s.BrokerKey, func(w http.ResponseWriter, r *http.Request) {
		if lie := s.lie.Load(); lie != nil {
			(*lie)(w, r)
			return
		}
		s.broker.ServeHTTP(w, r)
	})
	return s
}

// answer makes the proxy use handle for each request whose "METHOD PATH" begins with prefix.
func (s *site) answer(prefix string, handle http.HandlerFunc) {
	s.lie.Store(new(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.Method+" "+r.URL.Path, prefix) {
			handle(w, r)
			return
		}
		s.broker.ServeHTTP(w, r)
	})))
}

// with returns a handler that always sends answer as JSON.
func (s *site) with(answer any) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(hosttest.Encode(s.t, answer)) }
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) operator() *api.Client {
	c, err := api.NewClient(api.Config{Policy: s.Chain.Current(), Reader: &api.Reader{Person: "dave",
		Deployment: s.Chain.Deployment(), Policy: s.Chain.Ref, Signer: s.Keys["dave"], Now: brokertest.Now, Random: rand.Reader}})
	s.must(err)
	s.t.Cleanup(c.Close)
	return c
}

func (s *site) newJoinCode(kind invite.Kind) invite.Line {
	line, err := invite.New(kind, s.address, s.Chain.Ref().Hash, brokertest.Now()+3600)
	s.must(err)
	return line
}

// letter returns an encoded invite.HostLetter for a join code. Its enrolment token is signed with signer, which need
// not be a valid key.
func (s *site) letter(line invite.Line, name statement.HostName, signer ssh.Signer) []byte {
	seed := line.NewTokenSeed()
	token := s.HostTokenBy("dave", signer, name, map[string]string{"tier": "db"}, func(t *statement.HostToken) {
		_, t.Key, _ = s.Chain.Current().KeyType().FromSeed(seed)
	}).Token
	letter, err := invite.HostLetter{Seed: seed, Token: token}.Encode()
	s.must(err)
	return letter
}

// add invites a host as pim-ssh host add does, and returns the join code.
func (s *site) add(name statement.HostName) invite.Line {
	line := s.newJoinCode(invite.Host)
	s.must(s.operator().PutLetter(s.t.Context(), line, s.letter(line, name, s.Keys["dave"])))
	return line
}

// identityOf returns the identity key of an enrolled host according to the broker, or "" if the host is not enrolled.
func (s *site) identityOf(name statement.HostName) (identity statement.Key) {
	s.must(s.node.ReadLinearizable(s.t.Context(), func(state *fsm.State) {
		host, _ := state.Host(name)
		identity = host.Identity
	}))
	return identity
}

// machine is a machine on which our package is installed, but which has not joined yet.
type machine struct {
	*Machine
	t     *testing.T
	clock *hosttest.FakeClock
}

func newMachine(t *testing.T) machine {
	t.Helper()
	m := machine{t: t, clock: new(hosttest.FakeClock)}
	dir := t.TempDir()
	silent := slog.New(slog.DiscardHandler)
	agentDir, err := storage.NewAgentDir(filepath.Join(dir, "host"), silent, m.clock.Wall)
	if err != nil {
		t.Fatal(err)
	}
	m.Machine = &Machine{AgentDir: agentDir, Uplink: uplinktest.Start(t), ID: statement.HashOf([]byte(dir)),
		KeyType: statement.Ed25519, HostKeys: hosttest.ReadHostKeys, Clock: m.clock.Clock(), Random: rand.Reader, Log: silent}
	hasRetried := false
	m.Clock.After = func(time.Duration) <-chan time.Time {
		if hasRetried {
			t.Fatal("the machine retries a second time")
		}
		hasRetried = true
		return time.After(0)
	}
	return m
}

func (m machine) join(ctx context.Context, line invite.Line) error {
	in, err := m.Fetch(ctx, line)
	if err != nil {
		return err
	}
	return m.Enrol(ctx, in)
}

func (m machine) wantRefused(line invite.Line, kind broker.Kind, text string) {
	m.t.Helper()
	if err := m.join(m.t.Context(), line); err == nil || broker.KindOf(err) != kind || !strings.Contains(err.Error(), text) {
		m.t.Errorf("got %v (%s), want %q (%s)", err, broker.KindOf(err), text, kind)
	}
}

// wantUntouched checks that the machine has saved neither a token nor a policy.
func (m machine) wantUntouched() {
	m.t.Helper()
	if policies, _ := os.ReadDir(m.AgentDir.Path(storage.PolicyDir)); m.AgentDir.Has(storage.EnrolmentFile) || len(policies) > 0 {
		m.t.Error("the machine has saved a token or a policy")
	}
}

func (m machine) identity() statement.Key {
	m.t.Helper()
	held, err := m.AgentDir.LoadEnrolment()
	if err != nil {
		m.t.Fatal(err)
	}
	key, _ := storage.PublicKey(held.Identity)
	return key
}
