package agent

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/ledger"
)

// scriptedBroker has a broker's TLS and routes, and sends what the test says, as a hostile broker can.
type scriptedBroker struct {
	t            *testing.T
	deployment   *brokertest.Deployment
	server       *httptest.Server
	mu           sync.Mutex
	posted       []statement.Opened
	refuse       map[statement.Kind]int // status to answer a kind with
	lines        chan []byte            // lines of the one open stream
	watchQueries []string               // queries of watches
	hostKey      []statement.Key        // keys shown on watches
	record       testRecord             // whose tiles it serves
}

func newScriptedBroker(t *testing.T, w *brokertest.Deployment, identity ed25519.PrivateKey) *scriptedBroker {
	t.Helper()
	b := &scriptedBroker{t: t, deployment: w, refuse: map[statement.Kind]int{}, lines: make(chan []byte, 64)}
	own, err := api.SelfSigned(rand.Reader, identity)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/statements", b.serveStatements)
	mux.HandleFunc("GET /v1/watch", b.serveWatch)
	mux.HandleFunc("GET /v1/tile/{path...}", func(w http.ResponseWriter, r *http.Request) {
		data, err := b.record.source()(strings.TrimPrefix(r.URL.Path, "/v1/"))
		if err != nil {
			t.Errorf("asked for %s: %v", r.URL.Path, err)
		}
		_, _ = w.Write(data)
	})
	b.server = httptest.NewUnstartedServer(mux)
	b.server.Config.ErrorLog = log.New(io.Discard, "", 0)
	b.server.TLS = api.ServerTLS(own, func() []statement.Key { return nil })
	b.server.StartTLS()
	b.server.TLS.Certificates = []tls.Certificate{own}
	t.Cleanup(func() { b.server.CloseClientConnections(); b.server.Close() })
	return b
}

func (b *scriptedBroker) address() string { return strings.TrimPrefix(b.server.URL, "https://") }

func (b *scriptedBroker) serveStatements(w http.ResponseWriter, r *http.Request) {
	data, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	proof, err := statement.ParseProof(data)
	if err != nil {
		b.t.Errorf("posted: %v", err)
		return
	}
	opened, err := statement.Open(proof)
	if err != nil {
		b.t.Errorf("posted: %v", err)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if status := b.refuse[opened.Body.Header().Kind]; status != 0 {
		kind := map[int]broker.Kind{403: broker.Denied, 503: broker.Unavailable}[status]
		w.WriteHeader(status)
		_, _ = w.Write(encode(b.t, api.Problem{Kind: string(kind), Message: "no"}))
		return
	}
	b.posted = append(b.posted, opened)
	_, _ = w.Write(encode(b.t, api.Answer{Index: uint64(len(b.posted))}))
}

func (b *scriptedBroker) serveWatch(w http.ResponseWriter, r *http.Request) {
	key, _ := api.PeerKey(*r.TLS)
	b.mu.Lock()
	b.watchQueries = append(b.watchQueries, r.URL.RawQuery)
	b.hostKey = append(b.hostKey, key)
	b.mu.Unlock()
	w.WriteHeader(http.StatusOK)
	control := http.NewResponseController(w)
	_ = control.Flush()
	out := bufio.NewWriter(w)
	for {
		select {
		case line := <-b.lines:
			if line == nil {
				return
			}
			_, _ = out.Write(append(line, '\n'))
			_ = out.Flush()
			_ = control.Flush()
		case <-r.Context().Done():
			return
		}
	}
}

func (b *scriptedBroker) sendFrame(f api.Frame) { b.lines <- encode(b.t, f) }

func (b *scriptedBroker) kinds() (kinds []statement.Kind) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, o := range b.posted {
		kinds = append(kinds, o.Body.Header().Kind)
	}
	return kinds
}

func (b *scriptedBroker) watches() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.watchQueries)
}

func at(index uint64) *uint64 { return &index }

// serveWithBroker starts the machine's agent, which follows the broker.
func (m *machine) serveWithBroker(b *scriptedBroker) *serving {
	m.T.Helper()
	m.brokerAddress = b.address()
	return m.serve()
}

func TestHostEnrolsItselfOnce(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	b := newScriptedBroker(t, d, d.BrokerKey)
	b.refuse[statement.KindEnrolment] = 503
	s := m.serveWithBroker(b)
	hosttest.WaitFor(t, "a try that failed", func() bool { return strings.Contains(m.Log.String(), "not following") })
	b.mu.Lock()
	delete(b.refuse, statement.KindEnrolment)
	b.mu.Unlock()
	hosttest.WaitFor(t, "a watch", func() bool { return b.watches() == 1 })
	b.lines <- nil // the stream breaks, and the host comes again
	hosttest.WaitFor(t, "another watch", func() bool { return b.watches() == 2 })
	if kinds := b.kinds(); len(kinds) != 1 || kinds[0] != statement.KindEnrolment {
		t.Fatalf("posted %v", kinds)
	}
	body := b.posted[0].Body.(statement.Enrolment)
	if body.Host != "db1" || body.MachineID != HashMachineID("m1") || b.hostKey[0] != body.Identity ||
		b.posted[0].Signers[1].Key != body.Identity {
		t.Errorf("%+v by %v, TLS key %s", body, b.posted[0].Signers, b.hostKey[0])
	}
	if s.Host().Name != "db1" {
		t.Error("host is ", s.Host())
	}
}

func TestStreamOpensAndRevokesGrants(t *testing.T) {
	deployment := brokertest.New(t, addRoles)
	m := newMachine(t, deployment)
	m.Enforce()
	b := newScriptedBroker(t, deployment, deployment.BrokerKey)
	s := m.serveWithBroker(b)
	d := strictDossier(deployment)
	stem := d.Stem()
	b.sendFrame(api.Frame{Policy: &deployment.Chain.Proofs()[0]})
	b.sendFrame(api.Frame{Dossier: &d})
	b.sendFrame(api.Frame{Index: at(7), Beat: statement.TimeOf(m.Clock.Wall())})
	hosttest.WaitFor(t, "the grant open", func() bool { return strings.Contains(m.Log.String(), "grant open") })
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	if got := sudo.Ask(s.pam, sudoAccount("alice")); !got.Allow {
		t.Fatalf("%+v\n%s", got, m.Log)
	}
	if got := sudo.Ask(s.pam, sudoOpen("alice", "postgres")); !got.Allow {
		t.Fatalf("%+v", got)
	}
	m.Clock.Pass(16 * time.Second) // strict, and no beat for longer than three
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); got.Allow ||
		!strings.Contains(got.Text, "last heard") {
		t.Errorf("stale: %+v", got)
	}
	b.sendFrame(api.Frame{Index: at(7), Beat: statement.TimeOf(m.Clock.Wall())})
	hosttest.WaitFor(t, "a start under a fresh word", func() bool {
		return hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")).Allow
	})
	b.sendFrame(api.Frame{Index: at(8), Ended: &api.EndedFrame{Request: d.Request.Hash(), How: broker.EndedByRevoke,
		At: brokertest.Now()}})
	hosttest.WaitFor(t, "the session gone", sudo.IsDead)
	m.WaitPresent(stem, false)
	hosttest.WaitFor(t, "opened and closed reported", func() bool {
		var what []string
		for _, o := range b.reports() {
			if o.Service == "sudo" || o.Service == "sshd" {
				what = append(what, string(o.What))
			}
		}
		return strings.HasPrefix(strings.Join(what, " "), "opened refused closed")
	})
	for i, o := range b.reports() {
		if o.Sequence != uint64(i+1) {
			t.Errorf("report %d has sequence %d", i, o.Sequence)
		}
	}
}

func (b *scriptedBroker) reports() (reports []statement.Report) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, o := range b.posted {
		if r, ok := o.Body.(statement.Report); ok {
			reports = append(reports, r)
		}
	}
	return reports
}

func TestReportsWaitForABroker(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	b := newScriptedBroker(t, d, d.BrokerKey)
	b.refuse[statement.KindReport] = 503
	s := m.serveWithBroker(b)
	hosttest.NewCaller(t, hosttest.ErinUID, 0).Ask(s.pam, sudoAccount("erin"))
	hosttest.WaitFor(t, "a report that waits", func() bool { return strings.Contains(m.Log.String(), "cannot send reports") })
	b.mu.Lock()
	b.refuse[statement.KindReport] = 403
	b.mu.Unlock()
	s.Reports.Flush() // which ends the pause
	hosttest.WaitFor(t, "the report set aside", func() bool { return countSetAside(t, s.Spool) == 1 })
	b.mu.Lock()
	delete(b.refuse, statement.KindReport)
	b.mu.Unlock()
	hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice"))
	hosttest.WaitFor(t, "the next one taken", func() bool { r := b.reports(); return len(r) == 1 && r[0].Sequence == 2 })
}

func TestBrokerWithAnotherKeyIsRefused(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	_, other, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	b := newScriptedBroker(t, d, other)
	m.serveWithBroker(b)
	hosttest.WaitFor(t, "refusing to talk", func() bool {
		return strings.Contains(m.Log.String(), "the broker's key is not in the policy")
	})
	if b.watches() != 0 || len(b.kinds()) != 0 {
		t.Error("spoke with it all the same")
	}
}

// A hostile broker may send anything: none of it may open anything or stop the agent, and all of it is logged.
func TestFramesOfACompromisedBroker(t *testing.T) {
	t.Parallel()
	for sentence, c := range map[string]struct {
		say  func(deployment *brokertest.Deployment, b *scriptedBroker)
		said string
	}{
		"a grant nobody approved": {func(deployment *brokertest.Deployment, b *scriptedBroker) {
			d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(deployment.T))
			b.sendFrame(api.Frame{Index: at(1), Dossier: &d})
		}, "dossier opens nothing"},
		"another deployment's policy": {func(deployment *brokertest.Deployment, b *scriptedBroker) {
			b.sendFrame(api.Frame{Index: at(1), Policy: &brokertest.New(deployment.T, nil).Chain.Proofs()[0]})
		}, "policy revision refused"},
		"a policy mallory signed": {func(deployment *brokertest.Deployment, b *scriptedBroker) {
			doc := deployment.Chain.Next(*deployment.Chain.Current(), brokertest.Now()+3600)
			b.sendFrame(api.Frame{Index: at(1), Policy: proofOf(deployment.SignPolicy(doc, "mallory"))})
		}, "policy revision refused"},
		"a policy that skips one": {func(deployment *brokertest.Deployment, b *scriptedBroker) {
			doc := deployment.Chain.Next(*deployment.Chain.Current(), brokertest.Now()+3600)
			doc.Revision = 3
			b.sendFrame(api.Frame{Index: at(1), Policy: proofOf(deployment.SignPolicy(doc, "dave"))})
		}, "policy revision refused"},
		"a fork": {func(deployment *brokertest.Deployment, b *scriptedBroker) {
			for _, who := range []statement.Person{"gwen", "bob"} {
				chain := nextRevision(deployment, func(doc *policy.Document) {
					doc.Operators = []statement.Person{who}
				})
				b.sendFrame(api.Frame{Index: at(1), Policy: proofOf(chain.Proofs()[1])})
			}
		}, "GRANTING STOPS"},
		"no frame at all": {func(_ *brokertest.Deployment, b *scriptedBroker) {
			b.lines <- []byte(`{"open":"sesame"}`)
		},
			"a frame of the broker is skipped"},
		"a beat from next year": {func(deployment *brokertest.Deployment, b *scriptedBroker) {
			b.sendFrame(api.Frame{Index: at(1), Beat: brokertest.Now() + 365*24*3600})
		}, "clock"},
	} {
		t.Run(sentence, func(t *testing.T) {
			deployment := brokertest.New(t, nil)
			m := newMachine(t, deployment)
			b := newScriptedBroker(t, deployment, deployment.BrokerKey)
			s := m.serveWithBroker(b)
			hosttest.WaitFor(t, "a watch", func() bool { return b.watches() > 0 })
			c.say(deployment, b)
			hosttest.WaitFor(t, c.said, func() bool { return strings.Contains(m.Log.String(), c.said) })
			s.settle()
			if stems, err := m.Units.Stems(context.Background()); err != nil || len(stems) != 0 {
				t.Errorf("open: %v, %v", stems, err)
			}
			if strings.Contains(m.Log.String(), "broker last seen") {
				t.Error(m.Log)
			}
		})
	}
}

func proofOf(p statement.Proof) *statement.Proof { return &p }

// A broker that knows less than this host has seen (a follower, a restored disk) ends no grant by leaving it out of its
// list.
func TestBrokerThatIsBehindEndsNothing(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	d := dbAdminDossier("alice", "db1")(deployment)
	m.StoreDossier(d)
	a := m.startAgent()
	a.reconcile(t.Context())
	a.ReachedIndex = 10
	for _, c := range []struct {
		index uint64
		stays bool
	}{{9, true}, {10, false}} {
		l := &ledger.Listing{Whole: true}
		if err := a.HandleFrame(api.Frame{Index: at(c.index), Beat: a.Clock.Now()}, l); err != nil {
			t.Fatal(err)
		}
		a.reconcile(t.Context())
		m.WantPresent(d.Stem(), c.stays)
	}
}
