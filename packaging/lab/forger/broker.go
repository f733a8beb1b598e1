package forger

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"encoding/json/v2"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

// Broker is a compromised broker. It has the real broker's identity key, serves the routes that hosts use, and sends
// hosts whatever the test tells it to.
type Broker struct {
	server *http.Server
	done   chan struct{} // closed when the server has stopped

	mu        sync.Mutex
	key       ed25519.PrivateKey
	chain     []statement.Proof           // the policy revisions that it serves
	shown     []watch.Frame               // replayed to every new stream, after the policies
	streams   map[chan []byte]bool        // a queue of outgoing lines for each open stream
	submitted []statement.Proof           // the signed messages that hosts have submitted
	skew      statement.Seconds           // added to the time in heartbeats
	frozen    bool                        // if set, no heartbeats are sent
	override  http.HandlerFunc            // if set, handles every request
	conns     map[net.Conn]http.ConnState // the open connections, which Impersonate closes
	pipeTo    string                      // where the tunnel to an identity provider is redirected; see PipeTo
}

// heartbeatInterval is shorter than a real broker's interval, so that tests need not wait as long.
const heartbeatInterval = time.Second

// newBroker returns a broker that sends heartbeats until the test ends. It has no listener yet.
func (a Attacker) newBroker() *Broker {
	b := &Broker{done: make(chan struct{}), key: a.BrokerKey, chain: a.Chain.Proofs(), streams: map[chan []byte]bool{},
		conns: map[net.Conn]http.ConnState{}}
	ctx, stop := context.WithCancel(context.Background())
	a.T.Cleanup(stop)
	go b.sendHeartbeats(ctx)
	return b
}

// Serve runs a compromised broker on a listener until the test ends.
func (a Attacker) Serve(l net.Listener) *Broker {
	a.T.Helper()
	b := a.newBroker()
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/host-watch", b.watch)
	mux.HandleFunc("POST /v1/statements", b.acceptMessage)
	mux.HandleFunc("POST /v1/key-pipe/{issuer}", b.keyPipe)

	b.server = &http.Server{Handler: b.withOverride(mux), ConnState: b.track, ErrorLog: log.New(io.Discard, "", 0),
		TLSConfig: &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{api.ProtocolHTTP},
			ClientAuth:             tls.RequestClientCert,
			SessionTicketsDisabled: true, GetCertificate: b.certificate}}

	go func() {
		defer close(b.done)
		_ = b.server.ServeTLS(l, "", "")
	}()
	a.T.Cleanup(func() {
		_ = b.server.Close()
		<-b.done
	})
	return b
}

func (b *Broker) certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	own, err := api.SelfSigned(rand.Reader, b.key)
	return &own, err
}

func (b *Broker) withOverride(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b.mu.Lock()
		instead := b.override
		b.mu.Unlock()
		if instead != nil {
			instead(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// Impersonate changes the broker's identity key. If instead is not nil, it handles all requests from now on.
// Impersonate closes all connections, so that hosts reconnect.
func (b *Broker) Impersonate(key ed25519.PrivateKey, instead http.HandlerFunc) {
	b.mu.Lock()
	b.key = key
	b.override = instead
	conns := b.conns
	b.conns = map[net.Conn]http.ConnState{}
	clear(b.streams) // the streams are dead until the hosts reconnect
	b.mu.Unlock()
	for c := range conns {
		_ = c.Close()
	}
}

func (b *Broker) track(c net.Conn, state http.ConnState) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if state == http.StateClosed || state == http.StateHijacked {
		delete(b.conns, c)
		return
	}
	b.conns[c] = state
}

// acceptMessage accepts every signed message that a host submits.
func (b *Broker) acceptMessage(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(io.LimitReader(r.Body, api.MaxStatementBody))
	if err != nil {
		return
	}
	proof, err := statement.ParseProof(body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	b.mu.Lock()
	b.submitted = append(b.submitted, proof)
	b.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, `{"index":1,"grant":null}`)
}

// Submitted returns the signed messages that hosts have submitted so far.
func (b *Broker) Submitted() []statement.Proof {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.submitted)
}

// openStream registers a new stream, and returns its queue of outgoing lines. The queue starts with the policies, all
// frames shown so far, and a heartbeat. Call end to unregister the stream.
func (b *Broker) openStream() (lines chan []byte, end func()) {
	lines = make(chan []byte, 1024)
	b.mu.Lock()
	for _, p := range b.chain {
		lines <- encodeFrame(watch.Frame{Policy: &p})
	}
	for _, f := range b.shown {
		lines <- encodeFrame(f)
	}
	if !b.frozen {
		lines <- b.heartbeatLine()
	}
	b.streams[lines] = true
	b.mu.Unlock()

	return lines, func() {
		b.mu.Lock()
		delete(b.streams, lines)
		b.mu.Unlock()
	}
}

func (b *Broker) watch(w http.ResponseWriter, r *http.Request) {
	defer brokertest.DiscardStates(w, r)()
	lines, end := b.openStream()
	defer end()
	w.Header().Set("Content-Type", "application/x-ndjson")
	for {
		select {
		case <-r.Context().Done():
			return
		case l := <-lines:
			if _, err := w.Write(l); err != nil {
				return
			}
			if err := http.NewResponseController(w).Flush(); err != nil {
				return
			}
		}
	}
}

// ServePolicies sets the policy revisions that the broker sends at the start of each new stream.
func (b *Broker) ServePolicies(chain []statement.Proof) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.chain = chain
}

// ForgetShown stops replaying earlier frames to new streams.
func (b *Broker) ForgetShown() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.shown = nil
}

// Show sends a grant proof to every connected host, and again on every later stream.
func (b *Broker) Show(d broker.Dossier) { b.sendFrame(watch.Frame{Dossier: &d}, true) }

// ShowPolicy sends a policy revision to every connected host, and again on every later stream.
func (b *Broker) ShowPolicy(p statement.Proof) { b.sendFrame(watch.Frame{Policy: &p}, true) }

// End tells the connected hosts that the grant in d has ended.
func (b *Broker) End(d broker.Dossier, how broker.EndedHow) {
	b.sendFrame(watch.Frame{Ended: &watch.EndedFrame{Request: d.Request.Hash(), How: how, At: brokertest.Now()}}, false)
}

func (b *Broker) sendFrame(f watch.Frame, replay bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if replay {
		b.shown = append(b.shown, f)
	}
	b.send(encodeFrame(f))
}

// send queues a line on every stream, except those whose host has stopped reading. The caller holds mu.
func (b *Broker) send(bytes []byte) {
	for lines := range b.streams {
		select {
		case lines <- bytes:
		default:
		}
	}
}

// Freeze stops the heartbeats if frozen is true, and otherwise resumes them. skew is added to the time in later
// heartbeats, to simulate a wrong clock.
func (b *Broker) Freeze(frozen bool, skew statement.Seconds) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.frozen = frozen
	b.skew = skew
	if !frozen {
		b.send(b.heartbeatLine())
	}
}

// Streams returns the number of streams that hosts currently have open.
func (b *Broker) Streams() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.streams)
}

func (b *Broker) sendHeartbeats(ctx context.Context) {
	tick := time.NewTicker(heartbeatInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		b.mu.Lock()
		if !b.frozen {
			b.send(b.heartbeatLine())
		}
		b.mu.Unlock()
	}
}

func (b *Broker) heartbeatLine() []byte {
	return encodeFrame(watch.Frame{Beat: brokertest.Now().Add(b.skew)})
}

func encodeFrame(f watch.Frame) []byte {
	data, err := json.Marshal(f)
	if err != nil {
		panic(err) // encoding our own frames cannot fail
	}
	return append(data, '\n')
}
