package inprocess

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/json/v2"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// hostileBroker is a compromised broker: a TLS server that has the real identity and CA keys. A test sets its fields to
// forge responses. By default it responds as an honest broker does.
type hostileBroker struct {
	*deployment
	mu                 sync.Mutex
	filed              []statement.Proof
	policies           func(after uint64) []statement.Proof
	showRequest        func(honest broker.Dossier) any
	showGrant          func(honest api.GrantView) any
	hosts              []statement.Proof
	rekeyed            *statement.Proof // served as every host's latest report of new host keys
	removed            []statement.Proof
	standing           []api.HostReport
	states             []api.HostStateView
	proposals          *api.Proposals // if nil, no revision is waiting
	revocations        int            // the HTTP status with which reading a revocation fails; if 0, the broker has forgotten the grant
	earlyEnd           *api.EarlyEnd
	breakglassSessions []api.EntryView // if nil, reading these and reviews fails
	deniedRoute        string          // the path that the broker claims not to serve
	activity           []statement.Proof
	submit             func(statement.Proof) (any, int)
	approvers          []statement.Person // the users who approve every request
	decided            map[statement.Hash]broker.Dossier
	reads              chan<- http.Header // if not nil, receives the headers of each GET /v1/hosts
}

// startHostileBroker starts the server with the TLS key that identity returns. Pass realIdentity for the key in the
// policy.
func startHostileBroker(t *testing.T, identity func(*deployment) ed25519.PrivateKey) *hostileBroker {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	o := &hostileBroker{deployment: newDeployment(t, listener.Addr().String()), approvers: []statement.Person{"bob"},
		decided: map[statement.Hash]broker.Dossier{}}
	o.policies = func(after uint64) []statement.Proof {
		return o.chain.Proofs()[min(after, uint64(len(o.chain.Proofs()))):]
	}
	o.showRequest = func(d broker.Dossier) any { return o.view(d) }
	o.showGrant = func(g api.GrantView) any { return g }
	o.hosts = o.enrolments
	own, err := api.SelfSigned(rand.Reader, identity(o.deployment))
	o.must(err)
	server := &http.Server{Handler: o.routes(), TLSConfig: api.ServerTLS(own, func() []statement.Key { return nil }),
		ErrorLog: quietLog()}
	go server.ServeTLS(listener, "", "")
	t.Cleanup(func() { server.Close() })
	return o
}

func (o *hostileBroker) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/policy", func(w http.ResponseWriter, r *http.Request) {
		after, _ := strconv.ParseUint(r.URL.Query().Get("after"), 10, 64)
		writeJSON(w, api.Policies{Policies: o.policies(after)}, 200)
	})
	mux.HandleFunc("GET /v1/hosts", func(w http.ResponseWriter, r *http.Request) {
		if o.reads != nil {
			o.reads <- r.Header
		}
		shown := api.Hosts{Removed: o.removed}
		for i, proof := range o.hosts {
			name := statement.HostName("db" + strconv.Itoa(i+1)) // the list must be sorted; only the signed name counts
			shown.Hosts = append(shown.Hosts, api.HostView{Name: name, Enrolment: proof, Rekeyed: o.rekeyed})
		}
		writeJSON(w, shown, 200)
	})
	mux.HandleFunc("GET /v1/host-search", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, api.HostMatches{}, 200) // the client then fetches the whole list
	})
	mux.HandleFunc("GET /v1/standing", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, api.HostReports{Hosts: o.standing}, 200)
	})
	mux.HandleFunc("GET /v1/host-states", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, api.HostStates{Hosts: o.states}, 200)
	})
	mux.HandleFunc("GET /v1/proposals", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, cmp.Or(o.proposals, &api.Proposals{Rules: event.Rules}), 200)
	})
	mux.HandleFunc("GET /v1/revocations/{id}", func(w http.ResponseWriter, r *http.Request) {
		if o.revocations == 0 {
			writeJSON(w, api.Problem{Kind: string(broker.Missing), Message: "no such grant"}, 404)
			return
		}
		writeJSON(w, api.Problem{Kind: string(broker.Unavailable), Message: "its history is damaged"}, o.revocations)
	})
	mux.HandleFunc("GET /v1/early-ends", func(w http.ResponseWriter, r *http.Request) {
		if o.earlyEnd == nil || (!r.URL.Query().Has("grant") && o.earlyEnd.State != api.EndUnconfirmed) {
			writeJSON(w, api.EarlyEnds{}, 200)
			return
		}
		writeJSON(w, api.EarlyEnds{Ends: []api.EarlyEnd{*o.earlyEnd}}, 200)
	})
	mux.HandleFunc("GET /v1/activity/{id}", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, api.Activity{Reports: o.activity}, 200)
	})
	mux.HandleFunc("GET /v1/blocked-keys", func(w http.ResponseWriter, r *http.Request) { writeJSON(w, struct{}{}, 200) })
	reviews := func(w http.ResponseWriter, r *http.Request) {
		switch {
		case o.breakglassSessions == nil:
			http.NotFound(w, r)
		case r.URL.Path == "/v1/reviews":
			writeJSON(w, api.Reviews{}, 200)
		default:
			writeJSON(w, api.BreakglassSessions{Entries: o.breakglassSessions}, 200)
		}
	}
	mux.HandleFunc("GET /v1/reviews", reviews)
	mux.HandleFunc("GET /v1/entries", reviews)
	mux.HandleFunc("POST /v1/statements", o.statements)
	mux.HandleFunc("GET /v1/requests/{id}", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, o.showRequest(o.lastRequest()), 200)
	})
	mux.HandleFunc("GET /v1/grants/{id}", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, o.showGrant(o.honestGrant()), 200)
	})
	mux.HandleFunc("GET /v1/requests", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, map[string]any{"requests": []any{o.showRequest(o.lastRequest())}}, 200)
	})
	mux.HandleFunc("GET /v1/inbox", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, map[string]any{"requests": []any{o.showRequest(o.lastRequest())}}, 200)
	})
	mux.HandleFunc("GET /v1/grants", func(w http.ResponseWriter, r *http.Request) {
		grants := []any{}
		if _, err := broker.Prove(o.chain, o.lastRequest()); err == nil {
			grants = append(grants, o.showGrant(o.honestGrant()))
		}
		writeJSON(w, map[string]any{"grants": grants}, 200)
	})
	mux.HandleFunc("GET /v1/watch", func(w http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == o.deniedRoute {
			denyRoute(w)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// denyRoute answers as a broker does for a route that does not exist.
func denyRoute(w http.ResponseWriter) {
	writeJSON(w, api.Problem{Kind: string(broker.Missing), Message: "no such route"}, 404)
}

func writeJSON(w http.ResponseWriter, value any, status int) {
	data, err := json.Marshal(value)
	if err != nil {
		status = 500
		data = []byte(err.Error())
	}
	w.WriteHeader(status)
	w.Write(data)
}

func (o *hostileBroker) statements(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	proof, err := statement.ParseProof(body)
	o.must(err)
	if o.submit != nil {
		value, status := o.submit(proof)
		writeJSON(w, value, status)
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.filed = append(o.filed, proof)
	writeJSON(w, api.Answer{Index: uint64(len(o.filed))}, 200)
}

// lastRequest returns the most recently filed request with its approvals. It signs the approvals only once, so that the
// grant's window is the same in every response.
func (o *hostileBroker) lastRequest() broker.Dossier {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := len(o.filed) - 1; i >= 0; i-- {
		if _, err := policy.Parse(o.filed[i].Payload); err == nil {
			continue
		}
		opened, err := statement.Open(o.filed[i])
		o.must(err)
		if _, isRequest := opened.Body.(statement.Request); !isRequest {
			continue
		}
		d, known := o.decided[o.filed[i].Hash()]
		if !known {
			d.Request = o.filed[i]
			for _, person := range o.approvers {
				d.Decisions = append(d.Decisions, o.decision(person, statement.Approve, o.filed[i]))
			}
			o.decided[d.Request.Hash()] = d
		}
		return d
	}
	return broker.Dossier{}
}

func (o *hostileBroker) view(d broker.Dossier) api.RequestView {
	stem := d.Stem()
	grant := stem.Grant()
	return api.RequestView{
		ID: stem.Request(), Role: "db-admin", Person: "alice", State: api.Approved, Duration: 3600, FiledAt: o.now(),
		ExpiresAt: o.now(),
		Grant:     &grant, Dossier: d,
	}
}

func (o *hostileBroker) honestGrant() api.GrantView {
	d := o.lastRequest()
	grant, err := broker.Prove(o.chain, d)
	o.must(err)
	view := api.GrantView{
		ID: grant.ID, Request: d.Stem().Request(), Person: "alice", Role: "db-admin", From: grant.From,
		Until: grant.Until,
		Phase: broker.PhaseActive, Dossier: d,
	}
	for _, key := range grant.Keys {
		view.Certificates = append(view.Certificates, o.certify(grant, key, o.ca, func(*ssh.Certificate) {}))
	}
	return view
}

// certify returns the certificate that a broker would issue for a grant, with change applied before signing.
func (o *hostileBroker) certify(grant broker.Grant, key statement.Key, ca ssh.Signer,
	change func(*ssh.Certificate)) api.CertificateView {
	o.t.Helper()
	certificate := &ssh.Certificate{
		Key: key.Public(), Serial: 7, CertType: ssh.UserCert, KeyId: "k",
		ValidPrincipals: []string{grant.Stem.Principal()},
		ValidAfter:      uint64(grant.From), ValidBefore: uint64(grant.Until),
		Permissions: ssh.Permissions{Extensions: map[string]string{"permit-pty": ""}},
	}
	change(certificate)
	o.must(signtest.SignCertificate(certificate, ca))
	line := strings.TrimSuffix(string(ssh.MarshalAuthorizedKey(certificate)), "\n")
	return api.CertificateView{Key: key, Serial: 7, Certificate: line}
}

func realIdentity(s *deployment) ed25519.PrivateKey { return s.identity }
