package cluster

import (
	"encoding/binary"
	"errors"
	"sync"

	"github.com/go-json-experiment/json"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

// policiesKey is where raft.db keeps the policies that this broker knows: knownPolicies.scanned in eight bytes, and
// what policy.Save makes of them. A release that cannot read the value finds the policies in the events.
var policiesKey = []byte("pim-policies")

// policiesScan is how many events a start reads at once, and at most, but for a crash, after the policies it finds.
const policiesScan = 4096

// knownPolicies are the policies that this broker knows without a leader: its founding chain, what the log adopted, and
// what other brokers sent. Stewards' signatures prove each one. They list the brokers' keys and addresses. A start
// needs them before there is a leader, because a leader whose key is unknown is refused.
type knownPolicies struct {
	store raft.StableStore // with checksums

	mu      sync.Mutex // guards chain
	chain   policy.Chain
	scanned uint64 // chain has the policies of all events before this; only the start and watchLeadership use it
}

// openPolicies reads the policies in the newest snapshot, which raft has restored by now, the stored ones, and those
// that later events adopted. The time it takes does not depend on how many events there are.
func (n *Node) openPolicies() error {
	err := n.machine.read(func(state *fsm.State) {
		n.policies.scanned = state.Index()
		n.policies.followLog(state.Chain())
	})
	if err != nil {
		return err
	}
	return n.policies.catchUp(n.machine.log)
}

// catchUp reads the stored policies and those that later events adopted. Stored policies that were altered are read
// from the events again.
func (p *knownPolicies) catchUp(log *storage.EventLog) error {
	data, err := p.store.Get(policiesKey)
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) && !errors.Is(err, storage.ErrDamaged) {
		return err
	}
	var released struct { // as up to 0.4.0
		Read     uint64            `json:"read"`
		Policies []statement.Proof `json:"policies"`
	}
	if json.Unmarshal(data, &released) == nil && p.learn(released.Policies) == nil {
		p.scanned = max(p.scanned, released.Read)
	}
	if stored, err := policy.Load(data[min(8, len(data)):]); err == nil && stored.Deployment() == p.newest().Deployment() {
		p.followLog(stored)
		p.scanned = max(p.scanned, binary.BigEndian.Uint64(data))
	}
	if p.scanned < log.First() { // this broker was stopped while it caught up
		c, err := log.Carryover()
		if err != nil {
			return err
		}
		for _, kept := range c.Kept() {
			p.learnFromEvent(kept.Leaf)
		}
	}
	for at := max(p.scanned, log.First()); ; {
		leaves, err := log.Read(at, policiesScan)
		if err == nil && len(leaves) == 0 {
			err = p.save(p.newest(), at)
		}
		if err != nil || len(leaves) == 0 {
			return err
		}
		for _, leaf := range leaves {
			p.learnFromEvent(leaf)
		}
		at += uint64(len(leaves))
	}
}

// learnFromEvent learns the policy that an event adopted, if any.
func (p *knownPolicies) learnFromEvent(leaf []byte) {
	if !event.MayBeKind(leaf, "PolicyAdopted") {
		return
	}
	e, err := event.Decode(leaf)
	if adopted, is := e.(*event.PolicyAdopted); err == nil && is {
		_ = p.learn([]statement.Proof{adopted.Proof}) // what does not follow was never in force
	}
}

// newest returns the whole chain.
func (p *knownPolicies) newest() policy.Chain {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.chain
}

// learn extends the chain by policies that were in force. It stops at the first one that does not follow, and skips
// known ones.
func (p *knownPolicies) learn(proofs []statement.Proof) error {
	return p.extend(proofs, policy.Chain.Adopt)
}

// learnFromPeer is learn for what another broker sent. A policy that custodians signed in place of the stewards waits
// until the log adopts it: a compromised broker with stolen keys could otherwise name new brokers at once. The
// stewards' own delay is left to the peer, because a broker that was offline must learn the key of a new leader.
func (p *knownPolicies) learnFromPeer(proofs []statement.Proof) error {
	return p.extend(proofs, policy.Chain.CatchUp)
}

func (p *knownPolicies) extend(proofs []statement.Proof, step policy.Step) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.chain, err = p.chain.Extend(proofs, step)
	return err
}

// followLog takes the chain that the log has adopted, unless that is only behind. It reports whether anything changed.
// A peer may have sent another revision of the same number: one that was then stopped, or the other half of a fork.
func (p *knownPolicies) followLog(adopted policy.Chain) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.chain.Until(adopted.Ref().Revision).Ref() == adopted.Ref() {
		return false
	}
	p.chain = adopted
	return true
}

// save stores the adopted policies, if they are new here or many events have followed.
func (p *knownPolicies) save(adopted policy.Chain, events uint64) error {
	if !p.followLog(adopted) && events < p.scanned+policiesScan {
		return nil
	}
	data := append(binary.BigEndian.AppendUint64(nil, events), policy.Save(adopted)...)
	if err := p.store.Set(policiesKey, data); err != nil {
		return err
	}
	p.scanned = events
	return nil
}
