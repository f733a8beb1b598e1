package link

import (
	"cmp"
	"context"
	"crypto"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net"
	"time"

	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// Client calls the brokers through pim-uplink. Each call tries the brokers in the Route one after another, until one
// answers. A failed call returns a *broker.Error. The results are not verified, so the caller must check their
// signatures. A Client is safe for concurrent use.
type Client struct {
	uplink  Uplink
	session string
	brokers int
	opened  *conn         // the OpOpen connection; closing it ends the session
	signed  chan struct{} // closed when signHandshakes has returned
}

// Open returns a Client whose calls share the uplink's connections to the brokers. This session lasts until Close is
// called or ctx ends.
//
// If identity is not nil, it is the TLS client key. The uplink receives only the public key, and asks the agent to sign
// each handshake.
func (u Uplink) Open(ctx context.Context, route Route, identity crypto.Signer) (*Client, error) {
	call := Call{Op: OpOpen, Route: route}
	if identity != nil {
		var err error
		if call.Identity, err = statement.KeyOfPublic(identity.Public()); err != nil {
			return nil, err
		}
	}

	opened, err := u.dial(ctx, call)
	if err != nil {
		return nil, err
	}

	c := &Client{uplink: u, brokers: len(route.Brokers), opened: opened, signed: make(chan struct{})}
	if err := opened.decodeDone(maxShort, localTimeout, &c.session); err != nil {
		opened.close()
		return nil, err
	}

	go func() {
		defer close(c.signed)
		if identity != nil {
			signHandshakes(opened, identity)
		}
	}()
	return c, nil
}

// Close ends the session, with its calls and streams.
func (c *Client) Close() {
	c.opened.close()
	<-c.signed
}

// Submit submits a signed message, and returns its index in the audit log. It is idempotent, so retry after an
// Unavailable error, whose outcome is unknown.
func (c *Client) Submit(ctx context.Context, p statement.Proof) (uint64, error) {
	return c.callFor[uint64](ctx, Call{Op: OpSubmit, Statement: p}, maxShort)
}

// PutChunk sends the JSON of a recording chunk to the brokers. It is idempotent.
func (c *Client) PutChunk(ctx context.Context, piece []byte) error {
	_, err := c.callFor[struct{}](ctx, Call{Op: OpPutChunk, Piece: piece}, maxShort)
	return err
}

// revisions is a list of signed policy revisions that validates each element while decoding. Otherwise a hostile uplink
// could exhaust the agent's memory with millions of empty elements.
type revisions []statement.Proof

// maxRevisions limits the number of policy revisions in one answer, so that a hostile uplink cannot send a huge list of
// tiny elements. A real signed revision is larger than 1 KiB, so an honest answer would hit the size limit,
// maxPolicies, first.
const maxRevisions = maxPolicies >> 10

// UnmarshalJSONFrom decodes the list, and fails at the first element that is not a valid proof.
func (r *revisions) UnmarshalJSONFrom(from *jsontext.Decoder) error {
	if begin, err := from.ReadToken(); err != nil || begin.Kind() != '[' {
		return cmp.Or(err, errors.New("not a list of policy revisions"))
	}
	for from.PeekKind() != ']' {
		element, err := from.ReadValue()
		if err != nil {
			return err
		}
		proof, err := statement.ParseProof(element)
		if err != nil {
			return err
		}

		*r = append(*r, proof)
		if len(*r) > maxRevisions {
			return fmt.Errorf("more than %d policy revisions", maxRevisions)
		}
	}
	_, err := from.ReadToken()
	return err
}

// Policies returns the policy revisions after the given one, in order. A revision may be encoded as a delta from its
// predecessor (see policy.Chain.Packed).
func (c *Client) Policies(ctx context.Context, after uint64) ([]statement.Proof, error) {
	return c.callFor[revisions](ctx, Call{Op: OpPolicies, After: &after}, maxPolicies)
}

// UnverifiedPolicies is like Policies, but asks the server at each broker's address without verifying its key. It is
// for a host whose policy is so old that it knows no broker's current key.
func (c *Client) UnverifiedPolicies(ctx context.Context, after uint64, take func([]statement.Proof)) {
	conn, err := c.dial(ctx, Call{Op: OpUnverifiedPolicies, After: &after})
	if err != nil {
		return
	}
	defer conn.close()
	for range c.brokers {
		var proofs revisions
		body, err := conn.expect(KindItem, maxPolicies, c.eachBrokerTimeout())
		if err != nil || statement.DecodeStrict(body, &proofs) != nil {
			return
		}
		take(proofs)
	}
}

// ClaimIdentity asks all brokers whether a machine is already connected with this host's identity, and makes them close
// that machine's stream. It returns an error if no broker answers.
func (c *Client) ClaimIdentity(ctx context.Context) (inUse bool, err error) {
	return c.callFor[bool](ctx, Call{Op: OpClaimIdentity}, maxShort)
}

// AuditLog reads checkpoints and hashes of a broker's audit log.
func (c *Client) AuditLog(ctx context.Context) logtree.Source { return c.auditLog(ctx, OpAuditLog) }

// AuditLogOnce is like AuditLog, but does not retry. It asks each broker at most once for a file.
func (c *Client) AuditLogOnce(ctx context.Context) logtree.Source {
	return c.auditLog(ctx, OpAuditLogOnce)
}

func (c *Client) auditLog(ctx context.Context, op Op) logtree.Source {
	return func(path string) ([]byte, error) { return c.callFor[[]byte](ctx, Call{Op: op, Path: path}, maxTile) }
}

// Health returns nil if a broker is ready.
func (c *Client) Health(ctx context.Context) error {
	_, err := c.callFor[struct{}](ctx, Call{Op: OpHealth}, maxShort)
	return err
}

// eachBrokerTimeout returns a timeout that is long enough for the uplink to try all brokers, one after another.
func (c *Client) eachBrokerTimeout() time.Duration {
	return time.Duration(max(1, c.brokers)) * callTimeout
}

func (c *Client) dial(ctx context.Context, call Call) (*conn, error) {
	call.Session = c.session
	return c.uplink.dial(ctx, call)
}

// callFor makes a call that has one result of at most limit bytes.
func (c *Client) callFor[Result any](ctx context.Context, call Call, limit int) (result Result, err error) {
	conn, err := c.dial(ctx, call)
	if err != nil {
		return result, err
	}
	defer conn.close()
	err = conn.decodeDone(limit, callTimeout, &result)
	return result, err
}

func (c *conn) decodeDone[Result any](limit int, timeout time.Duration, into *Result) error {
	body, err := c.expect(KindDone, limit, timeout)
	if err != nil {
		return err
	}
	var result Result
	if err := statement.DecodeStrict(body, &result); err != nil {
		return down(err)
	}
	*into = result
	return nil
}

// KeyPipe opens a tunnel to an identity provider, through the uplink and a broker. Either of those could redirect the
// tunnel, so the agent itself never reads from it. Pass the connection to KeyFetcher.Fetch, which authenticates the
// provider with TLS, and then close it.
func (c *Client) KeyPipe(ctx context.Context, issuer statement.IssuerName) (*net.UnixConn, error) {
	conn, err := c.dial(ctx, Call{Op: OpKeyPipe, Issuer: issuer})
	if err != nil {
		return nil, err
	}
	if _, err := conn.expect(KindDone, maxShort, callTimeout); err != nil {
		conn.close()
		return nil, err
	}
	conn.detach()
	return conn.socket.(*net.UnixConn), nil
}
