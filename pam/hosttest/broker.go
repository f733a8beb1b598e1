package hosttest

import (
	"bufio"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

// ScriptedBroker is a fake broker with the same TLS setup and HTTP routes as a real one. It sends whatever the test
// tells it to, so it can also play a hostile broker.
type ScriptedBroker struct {
	t            *testing.T
	deployment   *brokertest.Deployment
	isCutOff     atomic.Bool
	server       *httptest.Server
	mu           sync.Mutex // guards the fields that are not exported below
	posted       []statement.Opened
	refuse       map[statement.Kind]int // the HTTP status with which to refuse each kind of signed message
	Lines        chan []byte            // lines to send on the watch stream; a nil line ends the stream
	watchQueries []string               // the query string of each watch request
	hostKey      []statement.Key        // the client's TLS key in each watch request
	chunks       []recording.Piece
	refuseChunk  func(recording.Header) broker.Kind
	AuditLog     AuditLog                          // the audit log whose tiles the broker serves
	Policies     atomic.Pointer[[]statement.Proof] // the policy revisions to serve; nil gives a 404
	PipeTo       atomic.Pointer[string]            // the address to tunnel identity provider key fetches to; nil gives a 503

	// RefuseReport optionally decides how the broker answers each report. It returns an error kind to refuse the report,
	// or "" to accept it.
	RefuseReport atomic.Pointer[func(statement.Report) broker.Kind]
}

// NewScriptedBroker starts a fake broker with the given identity key. It runs until the test ends.
func NewScriptedBroker(t *testing.T, w *brokertest.Deployment, identity ed25519.PrivateKey) *ScriptedBroker {
	t.Helper()
	b := &ScriptedBroker{t: t, deployment: w, refuse: map[statement.Kind]int{}, Lines: make(chan []byte, 64)}
	own, err := api.SelfSigned(rand.Reader, identity)
	if err != nil {
		t.Fatal(err)
	}

	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/statements", b.serveStatements)
	mux.HandleFunc("POST /v1/pieces", b.serveChunk)
	mux.HandleFunc("GET /v1/policy", b.policiesFor(w.Chain.Deployment(), identity))
	mux.HandleFunc("POST /v1/host-watch", b.serveWatch)
	mux.HandleFunc("POST /v1/key-pipe/{issuer}", b.serveKeyPipe)
	mux.HandleFunc("GET /v1/tile/{path...}", func(w http.ResponseWriter, r *http.Request) {
		data, err := b.AuditLog.Source()(strings.TrimPrefix(r.URL.Path, "/v1/"))
		if err != nil {
			t.Errorf("asked for %s: %v", r.URL.Path, err)
		}
		_, _ = w.Write(data)
	})

	b.server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if b.isCutOff.Load() {
			panic(http.ErrAbortHandler)
		}
		mux.ServeHTTP(w, r)
	}))
	b.server.Config.ErrorLog = log.New(io.Discard, "", 0)
	b.server.TLS = api.ServerTLS(own, func() []statement.Key { return nil })
	b.server.StartTLS()
	b.server.TLS.Certificates = []tls.Certificate{own}
	t.Cleanup(func() { b.server.CloseClientConnections(); b.server.Close() })
	return b
}

// Disconnect breaks every connection, and each new one until reconnect is called.
func (b *ScriptedBroker) Disconnect() (reconnect func()) {
	b.isCutOff.Store(true)
	b.server.CloseClientConnections()
	return func() { b.isCutOff.Store(false) }
}

// Address returns the host and port at which the broker listens.
func (b *ScriptedBroker) Address() string { return strings.TrimPrefix(b.server.URL, "https://") }

func (b *ScriptedBroker) serveStatements(w http.ResponseWriter, r *http.Request) {
	data, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	proof, err := statement.ParseProof(data)
	if err != nil {
		b.t.Errorf("the host posted an invalid message: %v", err)
		return
	}
	opened, err := statement.Open(proof)
	if err != nil {
		b.t.Errorf("the host posted an invalid message: %v", err)
		return
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if status := b.refuse[opened.Body.Header().Kind]; status != 0 {
		kind := map[int]broker.Kind{403: broker.Denied, 503: broker.Unavailable}[status]
		w.WriteHeader(status)
		_, _ = w.Write(Encode(b.t, api.Problem{Kind: string(kind), Message: "no"}))
		return
	}
	if report, is := opened.Body.(statement.Report); is && b.RefuseReport.Load() != nil {
		if kind := (*b.RefuseReport.Load())(report); kind != "" {
			w.WriteHeader(kind.HTTPStatus())
			_, _ = w.Write(Encode(b.t, api.Problem{Kind: string(kind), Message: "no"}))
			return
		}
	}

	b.posted = append(b.posted, opened)
	_, _ = w.Write(Encode(b.t, api.Answer{Index: uint64(len(b.posted))}))
}

// policiesFor serves the policy only to a caller that proves that it knows a revision. Every call from a host must do
// that, because the brokers may not know the host.
func (b *ScriptedBroker) policiesFor(deployment statement.Hash, identity ed25519.PrivateKey) http.HandlerFunc {
	own, _ := statement.KeyOfPublic(identity.Public()) // cannot fail for an Ed25519 key
	return func(w http.ResponseWriter, r *http.Request) {
		after, err := strconv.Atoi(r.FormValue("after"))
		chain := b.Policies.Load()
		knows := func(hash statement.Hash) bool {
			return r.Header.Get(api.HeaderKnows) == api.ProveKnown(hash, own).String()
		}
		switch {
		case err != nil || chain == nil:
			http.NotFound(w, r)
		case !knows(deployment) && !slices.ContainsFunc(*chain, func(p statement.Proof) bool { return knows(p.Hash()) }):
			http.Error(w, "the caller knows no revision", http.StatusForbidden)
		default:
			_, _ = w.Write(Encode(b.t, api.Policies{Policies: (*chain)[min(after, len(*chain)):]}))
		}
	}
}

func (b *ScriptedBroker) serveWatch(w http.ResponseWriter, r *http.Request) {
	defer brokertest.DiscardStates(w, r)()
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
		case line := <-b.Lines:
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

func (b *ScriptedBroker) serveKeyPipe(w http.ResponseWriter, _ *http.Request) {
	address := b.PipeTo.Load()
	if address == nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = w.Write(Encode(b.t, api.Problem{Kind: string(broker.Unavailable), Message: "no route to the provider"}))
		return
	}
	if host, _, err := http.NewResponseController(w).Hijack(); err == nil {
		_, _ = io.WriteString(host, "HTTP/1.1 101 \r\nConnection: Upgrade\r\nUpgrade: "+api.ProtocolKeyPipe+"\r\n\r\n")
		carry(host, *address)
	}
}

// SendFrame sends a frame on the open watch stream, or queues it for the next stream.
func (b *ScriptedBroker) SendFrame(f watch.Frame) { b.Lines <- Encode(b.t, f) }

// Kinds returns the kinds of the signed messages that the broker accepted.
func (b *ScriptedBroker) Kinds() (kinds []statement.Kind) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, o := range b.posted {
		kinds = append(kinds, o.Body.Header().Kind)
	}
	return kinds
}

// Watches returns how many streams were opened.
func (b *ScriptedBroker) Watches() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.watchQueries)
}

// Reports returns the reports that the broker accepted, with batches expanded.
func (b *ScriptedBroker) Reports() (reports []statement.Report) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, o := range b.posted {
		if r, ok := o.Body.(statement.Report); ok {
			reports = appendEach(reports, r)
		}
	}
	return reports
}

// Index returns a pointer to index, for watch.Frame.Index.
func Index(index uint64) *uint64 { return &index }

// SendBeat sends a heartbeat that carries the machine's own time.
func (b *ScriptedBroker) SendBeat(m *Machine, index uint64) {
	b.SendFrame(watch.Frame{Index: Index(index), Beat: statement.TimeOf(m.Clock.Wall())})
}

// Refuse makes the broker refuse all signed messages of the given kind, with HTTP status 403 or 503. Pass status 0 to
// accept them again.
func (b *ScriptedBroker) Refuse(kind statement.Kind, status int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refuse[kind] = status
}

// Posted returns the signed messages that the broker accepted.
func (b *ScriptedBroker) Posted() []statement.Opened {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.posted)
}

// Watch returns the query string and the host's TLS key of watch request n, counting from 0.
func (b *ScriptedBroker) Watch(n int) (query string, key statement.Key) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.watchQueries[n], b.hostKey[n]
}
