package storage

import (
	"crypto/sha256"
	"encoding/json/v2"
	"errors"
	"fmt"
	"hash"
	"iter"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// foundingKey is the raft.db key for the policy revisions with which this broker was bootstrapped.
var foundingKey = []byte("pim-founding")

// Founding describes how a cluster was created, either as a new cluster or by a restore from backup. It holds the
// policy revisions with which the cluster starts.
//
// The brokers in the newest of these revisions are the first voters. Until the raft log contains a policy, only those
// brokers' keys are accepted on raft connections.
type Founding struct {
	Chain   policy.Chain
	Origin  statement.Hash   // the cluster's ID: the hash of the initial policy revisions, or of the restore message
	Restore *statement.Proof // the signed message that this disk was restored with, or nil
	Epoch   uint64           // the number of that restore (statement.Restore.Epoch), or 0 if there was none
}

func newFounding(proofs []statement.Proof) (Founding, error) {
	chain, err := policy.Verify(proofs)
	if err != nil {
		return Founding{}, fmt.Errorf("signed policy file: %w", err)
	}
	f := Founding{Chain: chain}
	for origin := range origins(chain) {
		f.Origin = origin
	}
	return f, nil
}

// MayBeOrigin reports whether a cluster with the ID origin could have been bootstrapped from chain. The policy may have
// gained revisions since, so every prefix of chain is tried.
func MayBeOrigin(chain policy.Chain, origin statement.Hash) bool {
	for possible := range origins(chain) {
		if possible == origin {
			return true
		}
	}
	return false
}

// origins yields the ID (Founding.Origin) that a cluster would have if it were bootstrapped with the first revision of
// chain, then with the first two, and so on. The ID is the hash of the JSON list of those revisions.
func origins(chain policy.Chain) iter.Seq[statement.Hash] {
	return func(yield func(statement.Hash) bool) {
		list := sha256.New()
		separator := "["
		for i := range chain.Ref().Revision {
			list.Write([]byte(separator))
			separator = ","
			_ = json.MarshalWrite(list, chain.Proof(i+1)) // a proof always encodes
			ended, _ := list.(hash.Cloner).Clone()        // SHA-256 supports cloning
			ended.Write([]byte("]"))
			if !yield(statement.Hash(ended.Sum(nil))) {
				return
			}
		}
	}
}

// encode serialises f for raft.db, normally as a JSON list of its revisions. A long chain is stored in the format of
// policy.Save instead, followed by f.Origin.
func (f Founding) encode() ([]byte, error) {
	if f.Chain.IsLong() {
		return append(policy.Save(f.Chain), f.Origin[:]...), nil
	}
	return json.Marshal(f.Chain.Proofs())
}

func decodeFounding(data []byte) (Founding, error) {
	if end := len(data) - sha256.Size; end > 0 && data[0] != '[' {
		chain, err := policy.Load(data[:end])
		return Founding{Chain: chain, Origin: statement.Hash(data[end:])}, err
	}
	var proofs []statement.Proof
	if err := json.Unmarshal(data, &proofs); err != nil {
		return Founding{}, fmt.Errorf("cannot read the initial policy: %w", err)
	}
	return newFounding(proofs)
}

// voters returns raft's initial configuration, in which every broker in the newest revision votes. A broker's name
// serves as its raft address, because a later policy can change its network address.
func (f Founding) voters() raft.Configuration {
	var all raft.Configuration
	for _, name := range lists.SortedKeys(f.Chain.Current().Brokers) {
		all.Servers = append(all.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(name),
			Address: raft.ServerAddress(name)})
	}
	return all
}

// Bootstrap creates the data directory for one broker of a new cluster. Every broker that the newest revision lists
// must be bootstrapped with the same chain. Bootstrap contacts no other broker: the first leader commits the revisions,
// in order, as the first commands. It returns ErrUsed if the directory has any broker data. An interrupted bootstrap
// leaves a directory that Open refuses.
func Bootstrap(config Options, chain []statement.Proof) error {
	begin, err := newFounding(chain)
	if err != nil {
		return err
	}
	if err := begin.checkTarget(config); err != nil {
		return err
	}
	if err := begin.dryRun(config.Now()); err != nil {
		return err
	}
	if err := format(config, begin, begin.voters()); err != nil {
		return fmt.Errorf("%s: %w", config.Dir, err)
	}
	return nil
}

// checkTarget checks that the newest policy revision lists this broker, and that its directory holds no broker data
// yet.
func (f Founding) checkTarget(config Options) error {
	if _, listed := f.Chain.Current().Brokers[config.Name]; !listed {
		return fmt.Errorf("broker %s is not in the policy", config.Name)
	}
	return checkUnused(config.Dir)
}

// dryRun applies the initial revisions to an empty state, so that Bootstrap reports any refusal before it writes the
// disk.
func (f Founding) dryRun(now statement.Time) error {
	state := fsm.NewState()
	for i := range f.Chain.Ref().Revision {
		command, err := fsm.CommandFor(f.Chain.Proof(i+1), now)
		if err != nil {
			return fmt.Errorf("policy %d: %w", i+1, err)
		}
		decided, err := fsm.Decide(state, command.WithRulesOf(state))
		if err != nil {
			return fmt.Errorf("policy %d: %w", i+1, err)
		}
		for _, event := range decided.Events {
			fsm.Evolve(state, event)
		}
	}
	return nil
}

// format creates a broker's databases, without events. voters is empty for a broker that will join a cluster. The disk
// ID file is written last, to mark the disk as complete.
func format(config Options, begin Founding, voters raft.Configuration) error {
	mark := newID()
	log, err := OpenEvents(config.Dir)
	if err != nil {
		return err
	}
	if err := errors.Join(log.setDiskID(mark), log.Close()); err != nil {
		return err
	}
	if err := formatRaft(config, mark, begin, voters, nil); err != nil {
		return err
	}
	return writeID(config.Dir, mark)
}

// formatRaft creates raft's files. It restores a state if one is given, and otherwise starts a new cluster with the
// voters. Given neither, it prepares the broker to join an existing cluster.
func formatRaft(config Options, mark string, begin Founding, voters raft.Configuration, restored *fsm.State) error {
	store, err := OpenRaft(config.Dir, nil)
	if err != nil {
		return err
	}
	defer store.Close()
	if err := os.MkdirAll(filepath.Join(config.Dir, SnapshotsDir), 0o700); err != nil {
		return err
	}
	kept, err := OpenSnapshots(config.Dir, &FailStop{}, config.Log)
	if err != nil {
		return err
	}

	switch {
	case restored != nil:
		err = writeRestored(store, kept, voters, restored, begin.Restore)
	case len(voters.Servers) > 0:
		err = writeVoters(config, store, kept, voters)
	default:
		err = store.Set(joinedKey, []byte(mark))
	}
	if err != nil {
		return err
	}

	data, err := begin.encode()
	if err != nil {
		return err
	}
	return errors.Join(store.Set(foundingKey, data), store.Set(idKey, []byte(mark)))
}

// writeVoters writes the first entry of the raft log, which lists the cluster's initial voters.
func writeVoters(config Options, store *raftboltdb.BoltStore, kept raft.SnapshotStore,
	voters raft.Configuration) error {
	of := raft.DefaultConfig()
	of.LocalID = raft.ServerID(config.Name)
	of.LogOutput = config.Log
	err := raft.BootstrapCluster(of, CheckedLog{store}, CheckedValues{store}, kept, noTransport(), voters)
	if err != nil {
		return fmt.Errorf("raft: %w", err)
	}
	return nil
}

// noTransport returns an unconnected transport, because raft requires one even to initialise its storage.
func noTransport() raft.Transport {
	_, transport := raft.NewInmemTransport("nobody")
	return transport
}

// ReadFounding reads from raft.db how this broker was bootstrapped or restored.
func ReadFounding(store *raftboltdb.BoltStore) (Founding, error) {
	data, err := store.Get(foundingKey)
	if err != nil {
		return Founding{}, fmt.Errorf("%s: cannot read the initial policy: %w: %w", RaftFile, ErrDamaged, err)
	}
	begin, err := decodeFounding(data)
	if err == nil {
		begin, err = begin.readRestore(store)
	}
	if err != nil {
		return Founding{}, fmt.Errorf("%s: %w: %w", RaftFile, ErrDamaged, err)
	}
	return begin, nil
}
