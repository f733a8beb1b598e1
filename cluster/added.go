package cluster

import (
	"encoding/json/v2"
	"errors"
	"fmt"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
	"pim-ssh/cluster/transport"
)

// addedKey is the raft.db key for the operator's signed message that added this broker to the cluster. This broker
// presents the message to brokers that were offline at the time.
var addedKey = []byte("pim-added")

// readAdded loads the signed message that added this broker. If it is missing or corrupt, saveAdded looks it up again
// later.
func (n *Node) readAdded() error {
	data, err := n.policies.store.Get(addedKey)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) || errors.Is(err, storage.ErrDamaged) {
		return nil
	}
	if err != nil {
		return err
	}
	if proof, err := statement.ParseProof(data); err == nil {
		n.admission.Added.Store(&proof)
	}
	return nil
}

// saveAdded stores in raft.db the signed message with which an operator added this broker to the cluster. It does
// nothing until that message has reached this broker's audit log.
func (n *Node) saveAdded() error {
	if !n.joined() || n.admission.Added.Load() != nil {
		return nil
	}

	var index uint64
	if err := n.machine.read(func(state *fsm.State) {
		for _, m := range state.Members() {
			if (transport.Seat{Name: m.Name, Disk: m.Disk}).ID() == n.id {
				index = m.Index
			}
		}
	}); err != nil || index == 0 {
		return err
	}

	leaves, err := n.machine.log.Read(index, 1)
	if err != nil || len(leaves) == 0 {
		return err
	}
	e, err := event.Decode(leaves[0])
	if err != nil {
		return err
	}
	word, is := e.(*event.BrokerAdded)
	if !is {
		return fmt.Errorf("event %d is not BrokerAdded", index)
	}

	data, err := json.Marshal(word.Proof, json.Deterministic(true))
	if err != nil {
		return err
	}
	n.admission.Added.Store(&word.Proof)
	return n.policies.store.Set(addedKey, data)
}
