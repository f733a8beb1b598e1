package cluster

import (
	"encoding/binary"
	"errors"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

// policiesKey is the raft.db key under which this broker caches the policy revisions that it knows. The value is an
// 8-byte count of the events searched so far, followed by the output of policy.Save. A value in any other format is
// ignored, and the events are searched for the policies instead.
var policiesKey = []byte("pim-policies")

// policiesScan is the batch size for searching the events for policy revisions at startup. A running broker also saves
// its policies every policiesScan events. Startup only searches the events since then, so one batch is enough unless
// the broker crashed.
const policiesScan = 4096

// knownPolicies holds the policy revisions that this broker knows even when there is no leader. They come from its
// initial setup, its own log and other brokers, and their signatures have been verified.
//
// They are needed at startup because they list the brokers' addresses and keys. A broker refuses to talk to a leader
// whose key it does not know.
type knownPolicies struct {
	store raft.StableStore // stores each value with a checksum

	mu    sync.Mutex // guards chain
	chain policy.Chain
	// The events before this index have already been searched for policy revisions. Only startup and watchLeadership
	// use this field.
	scanned uint64
}

// openPolicies loads the known policy revisions at startup. It takes them from the raft snapshot that was just loaded,
// from the cache in raft.db, and from any events that are newer than both. It need not scan the whole audit log, so a
// long log does not slow it down.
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

	if stored, err := policy.Load(data[min(8, len(data)):]); err == nil && stored.Deployment() == p.newest().Deployment() {
		p.followLog(stored)
		p.scanned = max(p.scanned, binary.BigEndian.Uint64(data))
	}

	// Some events that we have not searched yet may have been archived and deleted. That happens if this broker was
	// stopped while catching up with the leader. Their policy revisions are in the archive snapshot, so take them from
	// there.
	if p.scanned < log.First() {
		c, err := log.ArchiveSnapshot()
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
		// The error can be ignored. It means that the revision is not a valid successor of the known ones, so it never
		// took effect.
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

// learnFromPeer is like learn, for revisions that another broker sent. Some revisions take effect only after a waiting
// period, and we cannot verify that this period has passed.
//
// If stewards signed the revision, we trust the peer that it has taken effect, because a broker that was offline must
// be able to learn a new leader's key. If custodians signed the revision, we ignore it until it appears in our own log.
// Otherwise a compromised broker with stolen custodian keys could add brokers without any waiting period.
func (p *knownPolicies) learnFromPeer(proofs []statement.Proof) error {
	return p.extend(proofs, policy.Chain.CatchUp)
}

func (p *knownPolicies) extend(proofs []statement.Proof, step policy.Step) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.chain, err = p.chain.Extend(proofs, step)
	return err
}

// followLog brings the known policy revisions in line with adopted, the revisions in the audit log. If they are all
// known already, it returns false. Otherwise it replaces the known revisions and returns true.
//
// It replaces rather than appends, because the two lists can conflict. A peer may have sent us a revision that was
// later cancelled, or that lost to a competing revision.
func (p *knownPolicies) followLog(adopted policy.Chain) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.chain.Until(adopted.Ref().Revision).Ref() == adopted.Ref() {
		return false
	}
	p.chain = adopted
	return true
}

// save caches the audit log's policy revisions in raft.db, together with the current event count. It writes only if
// there is a revision that was not known yet, or if policiesScan events have been logged since the last save.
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
