package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
)

// Timeouts for calls between brokers. A leader that stays silent for longer has lost its leadership.
const (
	peerDialTimeout   = 1 * time.Second
	peerAnswerTimeout = 3 * time.Second
	peerIdle          = 32 // how many idle connections are kept to each broker
)

// Peers is the HTTP client with which a broker calls other brokers. In TLS, it presents this broker's identity key, and
// requires the other broker to have the key that the policy lists for it. It is safe for concurrent use, and keeps
// connections open until Close.
type Peers struct {
	own *tls.Certificate

	mu sync.Mutex // guards the map below
	by map[statement.Key]*http.Client
}

// NewPeers makes a caller with this broker's TLS certificate. Without one, other brokers refuse to answer.
func NewPeers(own *tls.Certificate) *Peers {
	return &Peers{own: own, by: map[statement.Key]*http.Client{}}
}

// Index asks the broker that leads how many events there are.
func (p *Peers) Index(ctx context.Context, leader policy.Broker) (uint64, error) {
	var answer PeerIndex
	err := p.get(ctx, leader, "/v1/peer/index", &answer)
	return answer.Events, err
}

// Sum asks the leader for the value of the hash chain after the given number of events.
func (p *Peers) Sum(ctx context.Context, leader policy.Broker, events uint64) (statement.Hash, error) {
	var answer PeerSum
	err := p.get(ctx, leader, "/v1/peer/sum?of="+strconv.FormatUint(events, 10), &answer)
	return answer.Sum, err
}

// Events fetches a batch of events from another broker, starting at the given index. That broker need not be the
// leader, so the caller must verify the events against the leader's hash, from Peers.Sum.
func (p *Peers) Events(ctx context.Context, from policy.Broker, index uint64) ([][]byte, error) {
	var answer PeerEvents
	err := p.get(ctx, from, "/v1/peer/events?from="+strconv.FormatUint(index, 10), &answer)
	return answer.Events, err
}

// ResealedSeed asks a broker to decrypt a user's TOTP secret and encrypt it again for the brokers in the policy.
func (p *Peers) ResealedSeed(ctx context.Context, from policy.Broker,
	of statement.Person) (broker.ResealedSeed, error) {
	var answer broker.ResealedSeed
	err := p.get(ctx, from, "/v1/peer/seed/"+url.PathEscape(string(of)), &answer)
	return answer, err
}

// FetchProviderKeys asks the leader to fetch an identity provider's signing keys and write them to the audit log, so
// that a token can be verified. The "issued" argument is the time at which that token was issued.
func (p *Peers) FetchProviderKeys(ctx context.Context, leader policy.Broker, issuer statement.IssuerName,
	issued statement.Time) error {
	err := p.get(ctx, leader, fmt.Sprintf("/v1/peer/keys/%s?issued=%d", issuer, int64(issued)), &struct{}{})
	if err != nil && broker.KindOf(err) == "" {
		return broker.Refusef(broker.Unavailable, "try again in a moment", "the leader did not answer: %w", err)
	}
	return err
}

// Forwarded is another broker's whole answer to a forwarded request.
type Forwarded struct {
	status int
	header http.Header
	body   []byte
}

// Forward sends a request unchanged to another broker and reads the whole answer. After an error it is unknown whether
// the other broker got the request.
func (p *Peers) Forward(ctx context.Context, to policy.Broker, r *http.Request, body []byte) (Forwarded, error) {
	passed, err := http.NewRequestWithContext(ctx, r.Method, "https://"+to.Address+r.RequestURI, bytes.NewReader(body))
	if err != nil {
		return Forwarded{}, fmt.Errorf("cannot forward the request: %w", err)
	}

	passed.Header = r.Header.Clone()
	passed.Header.Set(HeaderPassed, "1")
	passed.Header.Del(HeaderSource) // do not trust a source address that the caller supplied
	if from, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
		passed.Header.Set(HeaderSource, from.Addr().Unmap().WithZone("").String())
	}

	answer, err := p.client(to.Identity).Do(passed)
	if err != nil {
		return Forwarded{}, err
	}
	defer answer.Body.Close()
	data, err := io.ReadAll(io.LimitReader(answer.Body, maxAnswer))
	if err != nil {
		return Forwarded{}, fmt.Errorf("cannot read the other broker's answer: %w", err)
	}
	return Forwarded{answer.StatusCode, answer.Header, data}, nil
}

// Status is the answer's HTTP status.
func (a Forwarded) Status() int { return a.status }

// Write sends the answer unchanged.
func (a Forwarded) Write(w http.ResponseWriter) error {
	for _, name := range []string{"Content-Type", "Cache-Control"} {
		w.Header().Set(name, a.header.Get(name))
	}
	w.WriteHeader(a.status)
	_, err := w.Write(a.body)
	return err
}

// Close drops idle connections.
func (p *Peers) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, client := range p.by {
		client.CloseIdleConnections()
	}
}

func (p *Peers) get(ctx context.Context, to policy.Broker, pathAndQuery string, into any) error {
	response, err := p.send(ctx, to, pathAndQuery)
	if err != nil {
		return err
	}
	return readAnswer(response, into)
}

// send sends one GET request. The caller closes the response's body.
func (p *Peers) send(ctx context.Context, to policy.Broker, pathAndQuery string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+to.Address+pathAndQuery, nil)
	if err != nil {
		return nil, fmt.Errorf("cannot create the HTTP request to %s: %w", to.Address, err)
	}
	request.Header.Set(HeaderRules, strconv.Itoa(feature.NewestRules))
	return p.client(to.Identity).Do(request)
}

func (p *Peers) client(key statement.Key) *http.Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	if known := p.by[key]; known != nil {
		return known
	}

	client := &http.Client{
		Transport: &http.Transport{
			DialContext:           (&net.Dialer{Timeout: peerDialTimeout}).DialContext,
			TLSClientConfig:       ClientTLS(ProtocolHTTP, []statement.Key{key}, p.own),
			TLSHandshakeTimeout:   peerDialTimeout,
			ResponseHeaderTimeout: peerAnswerTimeout,
			IdleConnTimeout:       90 * time.Second,
			MaxIdleConnsPerHost:   peerIdle,
			DisableCompression:    true,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	p.by[key] = client
	return client
}
