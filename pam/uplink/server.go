// Package uplink talks to the brokers on behalf of a host's agent, in a process without privileges.
//
// It does the TLS and HTTP for the agent's calls to the brokers, so that the agent links neither. It never holds the
// host's private identity key: the agent signs each handshake for it. The only private key that it is given is that of
// the metrics endpoint. It keeps its state in memory, and passes frames on without decoding them. Like a broker, a
// hostile uplink can withhold or end grants, but cannot forge one, because the agent verifies grant proofs itself.
//
// The protocol and the agent's end are in pam/uplink/link. Read server.go first.
package uplink

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/uplink/link"
)

// maxFromRoot is the size limit in bytes for a message from the agent. It is this large because the agent may submit a
// whole policy revision, if the brokers lack it.
const maxFromRoot = 16 << 20

// Server answers calls from the agent. Variables named "root" in this package refer to the agent, which runs as root.
// No other account can open the socket, so the server does not limit connections or calls.
type Server struct {
	// ServeMetrics serves an endpoint until ctx ends. scrape gets the values from the agent.
	ServeMetrics func(ctx context.Context, at link.Endpoint, scrape func(context.Context) (link.Metrics, error)) error

	lastAddresses api.LastAddresses

	mu       sync.Mutex // guards sessions
	sessions map[string]*session
}

// session holds the broker connections that the agent's calls share.
type session struct {
	brokers *api.Client
	ended   <-chan struct{}
}

// Serve answers calls until ctx ends or the listener fails, and returns when all have ended.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { listener.Close() })

	for {
		conn, err := listener.Accept()
		if err != nil && ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		calls.Go(func() {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { conn.Close() })()
			if err := s.answer(ctx, conn); err != nil && ctx.Err() == nil {
				_ = send(conn, link.KindFailed, failureOf(err)) // the agent may have disconnected
			}
		})
	}
}

// answer serves one connection. The call is cancelled when the agent disconnects.
func (s *Server) answer(ctx context.Context, conn net.Conn) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	kind, body, err := link.Read(conn, maxFromRoot)
	if err != nil {
		return err
	}
	var call link.Call
	if kind != link.KindCall || statement.DecodeStrict(body, &call) != nil || call.Version != link.Version {
		return errors.New("pim-uplink and pim-hostd have different versions; run: systemctl restart pim-hostd")
	}

	switch call.Op {
	case link.OpOpen:
		return s.open(ctx, conn, newAgentClient(conn, cancel), call)
	case link.OpMetrics:
		return s.ServeMetrics(ctx, call.Endpoint, newAgentClient(conn, cancel).scrape)
	case link.OpPoliciesAt:
		proofs, err := api.UnverifiedPoliciesAt(ctx, call.Route.Address, call.Proxy, call.Route.Known, *cmp.Or(call.After, new(uint64)))
		return done(conn, proofs, err)
	}

	s.mu.Lock()
	session := s.sessions[call.Session]
	s.mu.Unlock()
	if session == nil {
		return errors.New("pim-uplink was restarted during the call")
	}

	go func() {
		select {
		case <-session.ended:
			cancel()
		case <-ctx.Done():
		}
	}()

	if call.Op == link.OpKeyPipe {
		return carryKeyPipe(ctx, conn, session.brokers, call.Issuer)
	}

	states := new(hoststate.Feed)
	go func() {
		defer cancel()
		readStates(conn, states)
	}()
	return relay(ctx, conn, session.brokers, call, states)
}

// open handles OpOpen. It creates a client for the brokers, and registers it under a random session ID for the agent's
// later calls. The session lasts until ctx ends.
func (s *Server) open(ctx context.Context, conn net.Conn, root *agentClient, call link.Call) error {
	config := api.Config{Policy: &policy.Document{Brokers: call.Route.Brokers}, Address: call.Route.Address,
		Proxy: call.Proxy, Skip: call.Route.Skip, Blocks: call.Route.Blocks, Newest: call.Route.Newest, Known: call.Route.Known}
	if key, given := call.Identity.Public().(ssh.CryptoPublicKey); given {
		config.Identity = identity{key.CryptoPublicKey(), root}
	}
	config.LastAddresses = &s.lastAddresses

	brokers, err := api.NewClient(config)
	if err != nil {
		return err
	}
	defer brokers.Close()

	name := rand.Text()
	s.mu.Lock()
	if s.sessions == nil {
		s.sessions = map[string]*session{}
	}
	s.sessions[name] = &session{brokers, ctx.Done()}
	s.mu.Unlock()

	if err = send(conn, link.KindDone, name); err == nil {
		<-ctx.Done()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sessions, name)
	return err
}

// relay makes one call to the brokers, and sends the result to the agent.
func relay(ctx context.Context, root io.Writer, brokers *api.Client, call link.Call, states *hoststate.Feed) error {
	var revision uint64
	if call.After != nil {
		revision = *call.After
	}

	switch call.Op {
	case link.OpSubmit:
		answer, err := brokers.Submit(ctx, call.Statement)
		return done(root, answer.Index, err)
	case link.OpPutChunk:
		piece, err := recording.ParsePiece(call.Piece)
		if err != nil {
			return broker.Refusef(broker.Invalid, "", "%w", err)
		}
		return done(root, struct{}{}, brokers.PutPiece(ctx, piece))
	case link.OpPolicies:
		shown, err := brokers.PackedPolicies(ctx, revision)
		return done(root, shown.Policies, err)
	case link.OpUnverifiedPolicies:
		brokers.UnverifiedPolicies(ctx, revision, func(shown api.Policies) {
			_ = send(root, link.KindItem, shown.Policies) // if this fails, sending the final result below fails too
		})
		return done(root, struct{}{}, nil)
	case link.OpMail:
		mail, err := brokers.SealedMail(ctx, call.Mailbox)
		return done(root, mail, err)
	case link.OpReply:
		return done(root, struct{}{}, brokers.SealedReply(ctx, call.Mailbox, call.Reply))
	case link.OpClaimIdentity:
		inUse, err := brokers.ClaimIdentity(ctx)
		return done(root, inUse, err)
	case link.OpAuditLog:
		file, err := brokers.Record(ctx)(call.Path)
		return done(root, file, err)
	case link.OpAuditLogOnce:
		file, err := brokers.RecordOnce(ctx)(call.Path)
		return done(root, file, err)
	case link.OpHealth:
		return done(root, struct{}{}, brokers.Health(ctx))
	case link.OpWatch:
		stream, err := brokers.WatchAsHost(ctx, call.After, states)
		if err != nil {
			return err
		}
		defer stream.Close()
		for err = done(root, struct{}{}, nil); err == nil; {
			var line []byte
			if line, err = stream.NextLine(); err == nil {
				// Truncate a frame that exceeds the agent's size limit. The agent then skips it as malformed, and
				// continues with the next frame.
				err = link.Write(root, link.KindItem, line[:min(len(line), watch.MaxFrame)])
			}
		}
		return err
	default:
		return fmt.Errorf("pim-uplink does not support the call %q", call.Op)
	}
}

// carryKeyPipe copies bytes between the agent's connection and a broker's tunnel to an identity provider, until either
// closes. The bytes are pim-keyfetch's TLS connection.
func carryKeyPipe(ctx context.Context, conn net.Conn, brokers *api.Client, issuer statement.IssuerName) error {
	pipe, err := brokers.KeyPipe(ctx, issuer)
	if err != nil {
		return err
	}
	defer pipe.Close()
	defer context.AfterFunc(ctx, func() { pipe.Close() })()

	if err := done(conn, struct{}{}, nil); err != nil {
		return err
	}
	go func() { // this goroutine ends when Serve closes conn
		defer pipe.Close()
		_, _ = io.Copy(pipe, conn) // ignore errors: the TLS connection inside the tunnel detects missing data
	}()
	_, _ = io.Copy(conn, pipe)
	return nil
}

// readStates publishes the states that the agent sends, until it disconnects. The uplink never publishes one by itself,
// so a hung agent looks silent to the brokers.
func readStates(root io.Reader, states *hoststate.Feed) {
	var state hoststate.State
	for lines := bufio.NewReader(root); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return
		}
		if len(line) > 1 { // an empty line repeats the last state
			state = hoststate.State{}
			if json.Unmarshal(line, &state) != nil {
				return
			}
		}
		states.Publish(state)
	}
}

// done sends a call's result to the agent. If err is not nil, it sends nothing and returns err.
func done[Result any](root io.Writer, result Result, err error) error {
	if err != nil {
		return err
	}
	return send(root, link.KindDone, result)
}

func send[Body any](root io.Writer, kind link.Kind, body Body) error {
	encoded, err := json.Marshal(body)
	if err != nil {
		return err
	}
	return link.Write(root, kind, encoded)
}

// failureOf converts an error for the agent. Any error that is not a broker's answer becomes Unavailable, so that the
// agent retries.
func failureOf(err error) link.Failure {
	short := func(s string) string { return text.Shorten(text.Printable(s), link.MaxText) }
	f := link.Failure{Kind: broker.Unavailable, Message: short(err.Error()), WrongBroker: api.IsWrongBroker(err),
		UnknownHost: api.IsUnknownHost(err), OnRoute: api.RouteHint(err) != ""}
	if refusal, is := errors.AsType[*broker.Error](err); is {
		f.Hint = short(refusal.Hint)
		f.Kind = refusal.Kind
		if refusal.Err != nil {
			f.Cause = short(refusal.Err.Error())
		}
	}
	return f
}
