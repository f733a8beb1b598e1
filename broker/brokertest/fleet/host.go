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
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

// These timings mirror the real agent's (pam/follow, pam/agent/ledger).
const (
	firstPause   = 250 * time.Millisecond
	lastPause    = 10 * time.Second
	proveTimeout = watch.DeadAfter
	provePause   = time.Minute
)

// maxAttempts limits retries, so that a hopeless test fails with an error instead of running into its timeout.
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

	// Each channel buffers one signal until a step waits for it. Further signals are dropped.
	connected, opened chan struct{}
	ended             chan statement.Hash

	// These fields belong to the goroutine that runs follow.
	position *uint64
	seen     *statement.LogHead
	provedAt time.Time
	// hadBeat is set by the first heartbeat. The frames before that heartbeat list the grants that already exist, and
	// are skipped. A reconnect does not clear the field, because a resumed stream begins with new frames, which must be
	// processed.
	hadBeat bool

	// These fields are used only while a step runs.
	lastEnded statement.Hash
	sequence  uint64
	signed    []statement.Proof // reports that wait to be sent
}

func newHost(c Config, chain policy.Chain, enrolled Host, number int) (*host, error) {
	h := &host{Host: enrolled, chain: chain, position: c.After, seen: c.Seen, connected: make(chan struct{}, 1),
		opened: make(chan struct{}, 1), ended: make(chan statement.Hash, 1)}
	// Give each host its own source address, because brokers have limits per address.
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, byte(number/250), byte(1+number%250))}}
	h.config = api.Config{Policy: chain.Current(), Address: c.Address, Identity: enrolled.Identity,
		Blocks: broker.BlocksDigest(nil), Newest: chain.Ref().Hash, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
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

// drop breaks the host's current stream.
func (h *host) drop() {
	select {
	case <-h.connected:
	default:
	}
	(*h.endAttempt.Load())()
}

var starting sync.Mutex

// awaitProcessor lets other goroutines run before this host starts an attempt. Unlike real hosts, simulated hosts share
// a CPU. If thousands started at once, they would time out for lack of CPU, however fast the brokers were.
func awaitProcessor() {
	starting.Lock()
	defer starting.Unlock()
	runtime.Gosched()
}

// retry calls try until it succeeds, with the agent's backoff, which is reset after an attempt that made progress.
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
	h.proveNewAuditLog(ctx, client)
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
		// Skip the initial list of grants. A real host verifies it on its own CPU, which puts no load on a broker.
		if !h.hadBeat && !bytes.Contains(line[:min(len(line), 64)], []byte(`"beat":`)) {
			continue
		}
		frame, err := watch.Parse(line)
		exitIf(err)
		if frame.Index != nil {
			h.position = frame.Index
		}

		switch {
		case frame.Dossier != nil && frame.Dossier.Ended != nil: // ignore ended grants in a new stream's initial list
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

// proveNewAuditLog fetches and verifies the broker's checkpoint, on the connection that the stream will then use. It
// ignores errors, because the first heartbeat also carries a checkpoint, which is then verified instead.
func (h *host) proveNewAuditLog(ctx context.Context, client *api.Client) {
	if h.seen == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, proveTimeout)
	defer cancel()
	source := client.RecordOnce(ctx)
	if text, err := source(logtree.PathCheckpoint); err == nil {
		_ = h.proveCheckpoint(text, source)
	}
}

// takeCheckpoint verifies a checkpoint, but at most once in each provePause. Checkpoints that arrive sooner after a
// verified one are ignored.
func (h *host) takeCheckpoint(text []byte, source logtree.Source) error {
	if time.Since(h.provedAt) < provePause {
		return nil
	}
	return h.proveCheckpoint(text, source)
}

// proveCheckpoint verifies that a checkpoint extends the audit log that the host saw last.
func (h *host) proveCheckpoint(text []byte, source logtree.Source) error {
	shown, err := logtree.Open(text, h.chain.Deployment(), h.chain.Current().LogKeys())
	if err == nil && h.seen != nil {
		err = logtree.Extends(source, *h.seen, shown.LogHead)
	}
	if err == nil {
		h.seen = &shown.LogHead
		h.provedAt = time.Now()
	}
	return err
}

// prove verifies a grant proof, with as much work as a real agent does. It first checks the signatures directly,
// because broker.Prove caches them for the whole process, so only the first simulated host would do that work.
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

// reportEnd signs and submits this host's report that the grant h.lastEnded is over. Submitting opens a second
// connection besides the watch stream. reportEnd closes it again, because the streams may already use nearly all of the
// broker's file descriptors.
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
