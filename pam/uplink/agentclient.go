package uplink

import (
	"bytes"
	"context"
	"crypto"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"pim-ssh/pam/uplink/link"
)

// askTimeout is how long the agent may take to answer. Prometheus waits 10 s by default.
const askTimeout = 5 * time.Second

var errAgentGone = errors.New("pim-hostd closed the connection")

// agentClient sends queries to the agent over one connection.
type agentClient struct {
	conn net.Conn
	// asked holds the reply channel of the one outstanding query. The channel stays there even if its caller gives up,
	// so that a late reply is never mistaken for the reply to a later query.
	asked chan chan []byte
	gone  chan struct{} // closed when pim-hostd has closed conn, so no more replies can arrive
}

// newAgentClient returns an agentClient that reads the agent's replies until the connection ends, and then calls hungUp.
func newAgentClient(conn net.Conn, hungUp func()) *agentClient {
	a := &agentClient{conn: conn, asked: make(chan chan []byte, 1), gone: make(chan struct{})}
	go func() {
		defer hungUp()
		defer close(a.gone)
		for {
			kind, body, err := link.Read(conn, maxFromRoot)
			if err != nil || kind != link.KindReply || len(a.asked) == 0 {
				return
			}
			<-a.asked <- body
		}
	}()
	return a
}

func (a *agentClient) ask(ctx context.Context, question []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	reply := make(chan []byte, 1)
	for asked := a.asked; ; {
		select {
		case asked <- reply:
			asked = nil
			if err := link.Write(a.conn, link.KindAsk, question); err != nil {
				return nil, errAgentGone
			}
		case body := <-reply:
			return body, nil
		case <-a.gone:
			return nil, errAgentGone
		case <-ctx.Done():
			return nil, fmt.Errorf("pim-hostd does not answer: %w", ctx.Err())
		}
	}
}

// scrape asks for the agent's metrics.
func (a *agentClient) scrape(ctx context.Context) (link.Metrics, error) {
	var metrics link.Metrics
	body, err := a.ask(ctx, nil)
	if err == nil {
		err = json.Unmarshal(body, &metrics)
	}
	return metrics, err
}

// identity is a signer for TLS that uses the host's identity key. The private key stays in the agent.
type identity struct {
	public crypto.PublicKey
	root   *agentClient
}

// Public returns the public key.
func (i identity) Public() crypto.PublicKey { return i.public }

// Sign exists only to satisfy crypto.Signer, and always fails. The agent never signs a bare digest, because it could be
// the digest of any message. crypto/tls calls SignMessage instead.
func (identity) Sign(io.Reader, []byte, crypto.SignerOpts) ([]byte, error) {
	return nil, errNoHandshake
}

var errNoHandshake = errors.New("pim-hostd signs only TLS 1.3 handshakes")

// SignMessage has the agent sign a TLS handshake.
func (i identity) SignMessage(_ io.Reader, message []byte, _ crypto.SignerOpts) ([]byte, error) {
	hash, isHandshake := bytes.CutPrefix(message, []byte(link.HandshakePrefix))
	if !isHandshake {
		return nil, errNoHandshake
	}
	return i.root.ask(context.Background(), hash)
}
