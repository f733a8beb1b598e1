package client

import (
	"crypto/rand"
	"encoding/json/v2"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// testBroker is a fake broker on TLS that holds one request. Bob approves the request after its first read.
type testBroker struct {
	*brokertest.Deployment
	address string
	routes  *http.ServeMux

	mu      sync.Mutex
	filed   []statement.Body
	dossier broker.Dossier
	reads   int
}

func startBroker(t *testing.T) *testBroker {
	t.Helper()
	return startBrokerOf(t, brokertest.New(t, nil))
}

func startBrokerOf(t *testing.T, d *brokertest.Deployment) *testBroker {
	t.Helper()
	b := &testBroker{Deployment: d, routes: http.NewServeMux()}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b.address = listener.Addr().String()
	identity, err := api.SelfSigned(rand.Reader, b.BrokerKey)
	if err != nil {
		t.Fatal(err)
	}
	routes := b.routes
	routes.HandleFunc("GET /v1/policy", b.policies)
	routes.HandleFunc("POST /v1/statements", b.file)
	routes.HandleFunc("GET /v1/requests/{id}", b.request)
	routes.HandleFunc("GET /v1/grants/{id}", b.grant)
	routes.HandleFunc("GET /v1/watch", func(w http.ResponseWriter, r *http.Request) {
		b.must(http.NewResponseController(w).Flush())
		<-r.Context().Done()
	})
	server := &http.Server{Handler: routes, TLSConfig: api.ServerTLS(identity, func() []statement.Key { return nil }),
		ErrorLog: log.New(io.Discard, "", 0)}
	go server.ServeTLS(listener, "", "")
	t.Cleanup(func() { server.Close() })
	return b
}

func (b *testBroker) policies(w http.ResponseWriter, _ *http.Request) {
	b.answer(w, api.Policies{Policies: b.Chain.Proofs()})
}

func (b *testBroker) file(w http.ResponseWriter, r *http.Request) {
	data, err := io.ReadAll(r.Body)
	b.must(err)
	proof, err := statement.ParseProof(data)
	b.must(err)
	opened, err := statement.Open(proof)
	b.must(err)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.filed = append(b.filed, opened.Body)
	if _, is := opened.Body.(statement.Request); is {
		b.dossier = broker.Dossier{Request: proof}
	}
	b.answer(w, api.Answer{Index: uint64(len(b.filed))})
}

func (b *testBroker) request(w http.ResponseWriter, _ *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	view := api.RequestView{ID: b.dossier.Stem().Request(), Person: "alice", Role: "db-admin", State: api.Pending,
		Duration: 3600,
		FiledAt:  brokertest.Now(), ExpiresAt: brokertest.Now(), Dossier: b.dossier}
	b.reads++
	if b.reads > 1 {
		if len(b.dossier.Decisions) == 0 {
			b.dossier.Decisions = []statement.Proof{b.Approve("bob", b.dossier.Request, nil)}
		}
		view.State = api.Approved
		view.Dossier = b.dossier
	}
	b.answer(w, view)
}

func (b *testBroker) grant(w http.ResponseWriter, _ *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	grant, err := broker.Prove(b.Chain, b.dossier)
	b.must(err)
	view := api.GrantView{ID: grant.ID, Request: b.dossier.Stem().Request(), Person: "alice", Role: "db-admin",
		From:  grant.From,
		Until: grant.Until, Phase: broker.PhaseActive, Dossier: b.dossier}
	for _, key := range grant.Keys {
		certificate := b.Certificate(b.dossier, b.CA, func(c *ssh.Certificate) { c.Key = key.Public() })
		line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(certificate)))
		view.Certificates = append(view.Certificates, api.CertificateView{Key: key, Serial: 7, Certificate: line})
	}
	b.answer(w, view)
}

func (b *testBroker) answer(w http.ResponseWriter, value any) {
	b.must(json.MarshalWrite(w, value))
}

func (b *testBroker) must(err error) {
	if err != nil {
		b.T.Error(err)
	}
}
