package clustertest

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest/network"
)

// host is a simulated host. Like pim-hostd, it follows the watch stream, stores what it receives and verifies grants
// itself. The kernel, sshd and sudo are not simulated.
type host struct {
	run       *Run
	machine   broker.Host
	key       ed25519.PrivateKey
	signer    ssh.Signer
	dice      *dice // chooses which broker to follow
	loginDice *dice // chooses the logins
	number    uint64
	sequence  uint64 // sequence number of the last report

	mu          sync.Mutex // guards the fields below
	chain       policy.Chain
	grantProofs map[broker.Stem]broker.Dossier
	ended       map[statement.Hash]bool // the grants that have ended, by the hash of their request
	after       *uint64
}

// start is a login or sudo that a host allowed.
type start struct {
	host statement.HostName
	stem broker.Stem
	at   statement.Time // when the host allowed it, by the host's clock
}

func (r *Run) machine(name statement.HostName, tier string, seed uint64) *host {
	number := uint64(len(name))<<8 + uint64(name[len(name)-1])
	h := &host{run: r, machine: broker.Host{Name: name, Labels: map[string]string{"tier": tier}},
		number: number, dice: newDice(seed, streamHosts, number), loginDice: newDice(seed, streamHosts+1, number)}
	h.key, h.signer = brokertest.PrivateKey(r.deployment().T)
	h.loseDisk()
	return h
}

// loseDisk resets the host to its state at enrolment, when it knows only the policy.
func (h *host) loseDisk() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.chain = h.run.deployment().Chain
	h.after = nil
	h.machine.Restored = 0
	h.grantProofs = map[broker.Stem]broker.Dossier{}
	h.ended = map[statement.Hash]bool{}
}

// identity returns the name and labels with which the host enrolled.
func (h *host) identity() broker.Host {
	return broker.Host{Name: h.machine.Name, Labels: h.machine.Labels}
}

// enrol registers the host with the brokers, retrying until ctx ends.
func (h *host) enrol(ctx context.Context) error {
	proof := h.run.deployment().Enrolment(h.machine.Name, h.machine.Labels["tier"], h.signer)
	desk := &client{run: h.run, dice: h.dice}
	for ctx.Err() == nil {
		heard, err := desk.once(ctx, h.run.cluster.Names[0], proof)
		if err == nil && heard.kind == "" {
			return nil
		}
		if err == nil {
			return errors.New(heard.message)
		}
		_ = network.Sleep(ctx, 100*time.Millisecond) // the loop checks ctx
	}
	return fmt.Errorf("enrolling %s: %w", h.machine.Name, ctx.Err())
}

// followBrokers follows the watch stream of one broker after another until ctx ends. Before one connection in ten, the
// host loses its saved state.
func (h *host) followBrokers(ctx context.Context) {
	names := h.run.cluster.Names
	for at := h.dice.IntN(len(names)); ctx.Err() == nil; at++ {
		if h.dice.IntN(10) == 0 {
			h.loseDisk()
		}
		stay, cancel := context.WithTimeout(ctx, 2*time.Second+h.dice.upTo(20*time.Second))
		h.listen(stay, names[at%len(names)])
		cancel()
		_ = network.Sleep(ctx, 50*time.Millisecond+h.dice.upTo(time.Second)) // the loop checks ctx
	}
}

// listen opens a watch stream to a broker and applies its frames until it ends.
func (h *host) listen(ctx context.Context, at statement.BrokerName) {
	h.mu.Lock()
	after := h.after
	h.mu.Unlock()

	called, _ := h.run.history.before()
	from := h.run.cluster.Now()
	frames, err := h.run.cluster.watch(ctx, at, h.key.Public().(ed25519.PublicKey), after)
	if err != nil {
		return
	}

	opening := true
	for {
		frame, more := h.next(ctx, frames)
		if !more {
			return
		}
		if frame.Beat != 0 || frame.Index != nil {
			opening = false
		}
		h.apply(frame, opening, called, from)
	}
}

// listenBriefly listens just long enough for a stream's initial frames, which come at once, and the heartbeat after
// them.
func (h *host) listenBriefly(ctx context.Context, at statement.BrokerName) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	h.listen(ctx, at)
}

// next waits for a frame for up to three heartbeat intervals, as a real host does.
func (h *host) next(ctx context.Context, frames <-chan watch.Frame) (watch.Frame, bool) {
	ctx, cancel := context.WithTimeout(ctx, 3*watch.BeatEvery*time.Second)
	defer cancel()
	select {
	case frame, more := <-frames:
		return frame, more
	case <-ctx.Done():
		return watch.Frame{}, false
	}
}

// apply updates the host's state from one frame.
func (h *host) apply(frame watch.Frame, opening bool, called int64, from statement.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if frame.Index != nil {
		h.after = frame.Index
	}

	switch {
	case frame.Policy != nil:
		if next, err := h.chain.Extend([]statement.Proof{*frame.Policy}, policy.Chain.Advance); err == nil {
			h.chain = next
		}
	case frame.Restore != nil:
		h.restore(*frame.Restore)
	case frame.Ended != nil:
		h.ended[frame.Ended.Request] = true
		h.recordEnd(frame.Ended.Request, frame.Ended.How)
	case frame.Dossier != nil:
		h.addGrantProof(*frame.Dossier, opening, called, from)
	}
}

// restore handles the operator's signed message that announces a restore from backup. All earlier grants become
// invalid. The caller holds mu.
func (h *host) restore(proof statement.Proof) {
	body, err := broker.CheckRestore(h.chain, proof)
	if err != nil {
		h.run.cluster.fail("%s received an invalid restore message: %v", h.machine.Name, err)
		return
	}
	h.machine.Restored = max(h.machine.Restored, body.Created)
}

// addGrantProof stores a grant proof, merged with any earlier copy. The caller holds mu.
func (h *host) addGrantProof(d broker.Dossier, opening bool, called int64, from statement.Time) {
	if opening {
		h.recordListed(d, called, from)
	}
	if had, known := h.grantProofs[d.Stem()]; known {
		if both, err := broker.Merge(had, d); err == nil {
			d = both
		}
	}
	h.grantProofs[d.Stem()] = d
	if d.Ended != nil {
		h.ended[d.Request.Hash()] = true
		h.recordEnd(d.Request.Hash(), d.Ended.How)
	}
}

// recordListed records in the test's history that a broker included a grant in the initial list that it sent to this
// host.
func (h *host) recordListed(d broker.Dossier, called int64, from statement.Time) {
	body, ok := h.run.requestOf(d.Request.Hash())
	switch {
	case ok:
	case h.run.requestedInEarlierEpoch(d.Request.Hash()):
		if d.Ended == nil {
			h.run.cluster.fail("%s received %s as active, although it is from before the restore", h.machine.Name,
				d.Stem().Grant())
		}
		return
	default:
		h.run.cluster.fail("%s received a grant proof for a request that nobody signed", h.machine.Name)
		return
	}

	op := &Op{Who: string(h.machine.Name), Action: ActionList, Target: targetOf(body), About: d.Request.Hash()}
	h.run.history.begin(op)
	op.Call = called
	op.Lo = from
	heard := result{state: broker.StateApproved}
	if d.Ended != nil {
		heard.ended = d.Ended.How
	}
	h.run.history.end(op, heard)
}

// recordEnd records in the test's history that a broker told this host that a grant or request had ended.
func (h *host) recordEnd(request statement.Hash, how broker.EndedHow) {
	body, ok := h.run.requestOf(request)
	if !ok && h.run.requestedInEarlierEpoch(request) {
		return
	}
	if !ok {
		h.run.cluster.fail("%s received the end of a request that nobody signed", h.machine.Name)
		return
	}
	op := &Op{Who: string(h.machine.Name), Action: ActionHear, Target: targetOf(body), About: request}
	h.run.history.begin(op)
	h.run.history.end(op, result{ended: how})
}

// logins tries to log in with a random known grant at random intervals, until ctx ends.
func (h *host) logins(ctx context.Context) {
	for network.Sleep(ctx, 200*time.Millisecond+h.loginDice.upTo(2*time.Second)) == nil {
		h.login()
	}
}

func (h *host) login() {
	h.mu.Lock()
	defer h.mu.Unlock()
	var stems []broker.Stem
	for stem := range h.grantProofs {
		stems = append(stems, stem)
	}
	if len(stems) == 0 {
		return
	}

	slices.Sort(stems)
	stem := stems[h.loginDice.IntN(len(stems))]
	now := h.run.cluster.Now()
	if !h.mayStart(stem, now) {
		return
	}

	d := h.grantProofs[stem]
	if body, ok := h.run.requestOf(d.Request.Hash()); ok {
		// Add the login to the history only if the grant was requested since the last restore. Logins under older
		// grants are legitimate too, because a host accepts those until it learns of the restore.
		op := &Op{Who: string(h.machine.Name), Action: ActionStart, Target: targetOf(body), About: d.Request.Hash()}
		h.run.history.begin(op)
		h.run.history.end(op, result{})
	}
	h.run.addStart(start{h.machine.Name, stem, now})
}

// mayStart reports whether the host would allow a session under this grant. The caller holds mu.
func (h *host) mayStart(stem broker.Stem, now statement.Time) bool {
	d, known := h.grantProofs[stem]
	if !known || h.ended[d.Request.Hash()] {
		return false
	}
	g, err := broker.Prove(h.chain, d)
	return err == nil && g.On(h.machine).LiveOn(h.machine, now) == nil
}

// grants returns the sorted list of grants that this host would accept at the given time.
func (h *host) grants(now statement.Time) []broker.Stem {
	h.mu.Lock()
	defer h.mu.Unlock()
	var found []broker.Stem
	for stem := range h.grantProofs {
		if h.mayStart(stem, now) {
			found = append(found, stem)
		}
	}
	slices.Sort(found)
	return found
}
