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

// policiesKey is the raft.db key under which this broker caches the policy revisions that it knows. The value is an
// 8-byte count of the events searched so far, followed by the output of policy.Save. A release that does not understand
// this format searches the events for the policies instead.
var policiesKey = []byte("pim-policies")

// policiesScan is how many events are read at once when searching them for policies at startup. The search position is
// also saved after this many events, so startup needs only one batch unless the broker crashed.
const policiesScan = 4096

// knownPolicies are the policy revisions that this broker knows without a leader: those it was set up with, those in
// its log, and those that other brokers sent. Each is verified by the stewards' signatures. They list the brokers' keys
// and addresses, so they are needed at startup, because a broker refuses a leader whose key it does not know.
type knownPolicies struct {
	store raft.StableStore // stores each value with a checksum

	mu      sync.Mutex // guards chain
	chain   policy.Chain
	scanned uint64 // how many events were searched for policies; used only at startup and by watchLeadership
}

// openPolicies loads the known policy revisions from three places: the raft snapshot that was just restored, raft.db,
// and any later events. Its running time does not depend on the number of events.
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

// catchUp loads the policies that are cached in raft.db, and then searches the newer events for further revisions. If
// the cache is corrupt, it ignores the cache and relies on the events.
func (p *knownPolicies) catchUp(log *storage.EventLog) error {
	data, err := p.store.Get(policiesKey)
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) && !errors.Is(err, storage.ErrDamaged) {
		return err
	}

	var released struct { // the format of releases up to 0.4.0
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

	// If some events were dropped before we searched them, get their policies from the archive snapshot. That happens
	// if this broker was stopped while catching up.
	if p.scanned < log.First() {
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
		// Ignore the error: a revision that does not extend the chain was never in force.
		_ = p.learn([]statement.Proof{adopted.Proof})
	}
}

// newest returns all known policy revisions.
func (p *knownPolicies) newest() policy.Chain {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.chain
}

// learn adds policy revisions that are known to have taken effect. It skips those that it already has, and stops at the
// first that does not validly extend the chain.
func (p *knownPolicies) learn(proofs []statement.Proof) error {
	return p.extend(proofs, policy.Chain.Adopt)
}

// learnFromPeer is like learn, for revisions that another broker sent. A revision may have to wait before it takes
// effect, and we cannot tell whether it has.
//
// If stewards signed it, we trust the peer on that, because a broker that was offline must be able to learn a new
// leader's key. If custodians signed it, we wait until it appears in our own log. Otherwise a compromised broker with
// stolen custodian keys could add brokers without any delay.
func (p *knownPolicies) learnFromPeer(proofs []statement.Proof) error {
	return p.extend(proofs, policy.Chain.CatchUp)
}

func (p *knownPolicies) extend(proofs []statement.Proof, step policy.Step) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.chain, err = p.chain.Extend(proofs, step)
	return err
}

// followLog replaces the known policy revisions with those that the audit log has adopted, unless they are all known
// already. It reports whether it replaced them. The two chains can conflict if a peer sent a revision that was later
// cancelled, or one that competed with the adopted revision.
func (p *knownPolicies) followLog(adopted policy.Chain) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.chain.Until(adopted.Ref().Revision).Ref() == adopted.Ref() {
		return false
	}
	p.chain = adopted
	return true
}

// save writes the policies that the audit log has adopted to raft.db. It skips the write if they were already known and
// fewer than policiesScan events have passed since the last save.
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
