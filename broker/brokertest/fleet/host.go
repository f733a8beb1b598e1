package fleet

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/audit"
	"pim-ssh/broker/backoff"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/hoststate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/watch"
)

// The agent's times (pam/uplink/follow, pam/agent/ledger).
const (
	firstPause   = 250 * time.Millisecond
	lastPause    = 10 * time.Second
	proveTimeout = watch.DeadAfter
	provePause   = time.Minute
)

// maxAttempts ends the process before a test that can never succeed runs into its timeout.
const maxAttempts = 30

// host is one simulated host.
type host struct {
	Host
	chain           policy.Chain
	config          api.Config
	client          atomic.Pointer[api.Client]
	endAttempt      atomic.Pointer[context.CancelFunc]
	states          hoststate.Feed
	attempts, dials atomic.Int32

	// Each takes one signal that no step has waited for yet; further ones are dropped.
	connected, opened chan struct{}
	ended             chan statement.Hash

	// Only follow uses these.
	position *uint64
	seen     *statement.LogHead
	provedAt time.Time
	hadBeat  bool // on any stream: a later one resumes, and may begin with what a step waits for

	// Only steps use these.
	lastEnded statement.Hash
	sequence  uint64
	signed    []statement.Proof // reports that wait to be sent
}

func newHost(c Config, chain policy.Chain, enrolled Host, number int) (*host, error) {
	h := &host{Host: enrolled, chain: chain, position: c.After, seen: c.Seen, connected: make(chan struct{}, 1),
		opened: make(chan struct{}, 1), ended: make(chan statement.Hash, 1)}
	// Brokers limit what one address may do.
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, byte(number/250), byte(1+number%250))}}
	h.config = api.Config{Policy: chain.Current(), Address: c.Address, Identity: enrolled.Identity,
		Blocks: broker.BlocksDigest(nil), Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			h.dials.Add(1)
			return dialer.DialContext(ctx, network, address)
		}}
	return h, h.newClient()
}

func (h *host) newClient() error {
	client, err := api.NewClient(h.config)
	h.client.Store(client)
	return err
}

// drop ends the present stream.
func (h *host) drop() {
	select {
	case <-h.connected:
	default:
	}
	(*h.endAttempt.Load())()
}

var starting sync.Mutex

// awaitProcessor lets the work that this process has begun go first. A real host has its own processor. If thousands of
// simulated ones all began at once, they would time out waiting for each other, whatever the brokers did.
func awaitProcessor() {
	starting.Lock()
	defer starting.Unlock()
	runtime.Gosched()
}

// retry calls try until it succeeds, with the agent's pauses. They start again after an attempt that made progress.
func (h *host) retry(try func() (progressed bool, err error)) {
	pauses := backoff.Pauses{First: firstPause, Max: lastPause}
	for n := 1; ; n++ {
		awaitProcessor()
		h.attempts.Add(1)
		progressed, err := try()
		if err == nil {
			return
		}
		if progressed {
			pauses.Reset()
		}
		if n == maxAttempts {
			exitIf(fmt.Errorf("%s: %w", h.Name, err))
		}
		time.Sleep(backoff.Jitter(pauses.Next()))
	}
}

// follow keeps a stream open for ever. Like the agent, it uses a new client for each attempt.
func (h *host) follow() {
	time.AfterFunc(rand.N(hoststate.Every), h.publishStates)
	h.publishState()
	h.retry(func() (bool, error) {
		exitIf(h.newClient())
		ctx, end := context.WithCancel(context.Background())
		h.endAttempt.Store(&end)
		before := h.position
		client := h.client.Load()
		err := h.followOnce(ctx, client)
		end()
		client.Close()
		return h.position != before, err
	})
}

func (h *host) publishState() {
	h.states.Publish(hoststate.State{Mode: statement.Enforcing, Version: "0.3.0", PolicyVersion: h.chain.Current().V})
}

func (h *host) publishStates() {
	h.publishState()
	time.AfterFunc(hoststate.Every, h.publishStates)
}

// followOnce reads one stream until it fails.
func (h *host) followOnce(ctx context.Context, client *api.Client) error {
	h.proveNewRecord(ctx, client)
	stream, err := client.WatchAsHost(ctx, h.position, &h.states)
	if err != nil {
		return err
	}
	defer stream.Close()
	for synced := false; ; {
		line, err := stream.NextLine()
		if err != nil {
			return err
		}
		// To judge the opening list is work for the host's own processor, and no broker notices it.
		if !h.hadBeat && !bytes.Contains(line[:min(len(line), 64)], []byte(`"beat":`)) {
			continue
		}
		frame, err := watch.Parse(line)
		exitIf(err)
		if frame.Index != nil {
			h.position = frame.Index
		}
		switch {
		case frame.Dossier != nil && frame.Dossier.Ended != nil: // in the list of a stream that begins anew
		case frame.Dossier != nil:
			exitIf(h.prove(*frame.Dossier))
			signal(h.opened, struct{}{})
		case frame.Ended != nil:
			signal(h.ended, frame.Ended.Request)
		case frame.Beat != 0 && h.takeCheckpoint([]byte(frame.Checkpoint), client.Record(ctx)) == nil:
			if !synced {
				signal(h.connected, struct{}{})
			}
			h.hadBeat = true
			synced = true
		}
	}
}

func signal[T any](to chan T, value T) {
	select {
	case to <- value:
	default:
	}
}

// proveNewRecord proves the record before the stream, which then uses the same connection. After an error the first
// beat's checkpoint is proved.
func (h *host) proveNewRecord(ctx context.Context, client *api.Client) {
	if h.seen == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, proveTimeout)
	defer cancel()
	source := client.RecordOnce(ctx)
	if text, err := source(audit.PathCheckpoint); err == nil {
		_ = h.proveCheckpoint(text, source)
	}
}

// takeCheckpoint is proveCheckpoint, at most once in provePause.
func (h *host) takeCheckpoint(text []byte, source audit.Source) error {
	if time.Since(h.provedAt) < provePause {
		return nil
	}
	return h.proveCheckpoint(text, source)
}

// proveCheckpoint proves that the audit log continues the one that was seen.
func (h *host) proveCheckpoint(text []byte, source audit.Source) error {
	shown, err := audit.Open(text, h.chain.Deployment(), h.chain.Current().LogKeys())
	if err == nil && h.seen != nil {
		err = audit.Extends(source, *h.seen, shown.LogHead)
	}
	if err == nil {
		h.seen = &shown.LogHead
		h.provedAt = time.Now()
	}
	return err
}

// prove judges a dossier as the agent does. Prove remembers the signatures that this process has verified, so each
// host verifies them once more for itself.
func (h *host) prove(d broker.Dossier) error {
	if _, err := statement.OpenPayload(statement.KindRequest, d.Request); err != nil {
		return err
	}
	for _, decision := range d.Decisions {
		if _, err := statement.OpenPayload(statement.KindDecision, decision); err != nil {
			return err
		}
	}
	grant, err := broker.Prove(h.chain, d)
	if err != nil {
		return err
	}
	return grant.LiveOn(h.Host.Host, brokertest.Now())
}

// reportEnd signs and files the report that the last ended grant is over here. It needs a second connection, which it
// closes afterwards: a broker under test may have no more files than for the streams and a few others.
func (h *host) reportEnd() {
	defer h.client.Load().Close()
	signer, err := ssh.NewSignerFromSigner(h.Identity)
	exitIf(err)
	now := brokertest.Now()
	h.sequence++
	proof, err := statement.Sign(statement.Report{Head: h.head(),
		Sequence: h.sequence, What: statement.GrantEnded, Grant: string(broker.StemOf(h.lastEnded).Grant()),
		Service: "pim-hostd", At: now, Why: "revoked"}, signer)
	exitIf(err)
	h.submit(proof)
}

func (h *host) submit(proof statement.Proof) {
	h.retry(func() (bool, error) {
		_, err := h.client.Load().Submit(context.Background(), proof)
		return false, err
	})
}
