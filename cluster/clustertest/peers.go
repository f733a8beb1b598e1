package clustertest

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest/network"
	"pim-ssh/cluster/transport"
)

// dial opens a raft connection to another broker, over the simulated network.
func (l *process) dial(ctx context.Context, to statement.BrokerName) (net.Conn, error) {
	if l.dead.Load() {
		return nil, network.ErrRefused
	}
	conn, err := l.broker.cluster.Network.Dial(ctx, l.broker.Name, to)
	if err != nil {
		return nil, err
	}
	if l.dead.Load() { // killed during the dial, so kill did not close this connection
		return nil, errors.Join(network.ErrRefused, conn.Close())
	}
	return conn, nil
}

// peerName returns the name of the broker at the other end of an accepted connection.
func peerName(conn net.Conn) (statement.BrokerName, error) {
	return conn.(*network.Endpoint).Peer(), nil
}

// Status asks another broker for its status, over the simulated network.
func (l *process) Status(ctx context.Context, name statement.BrokerName, revision uint64) (status transport.Status,
	err error) {
	err = l.callPeer(ctx, name, func(there *process) error {
		status = there.node.Status()
		proofs := there.node.Chain().Proofs()
		status.Policies = proofs[min(revision, uint64(len(proofs))):]
		return nil
	})
	return status, err
}

// Sum asks another broker for the running checksum of its events, over the simulated network.
func (l *process) Sum(ctx context.Context, leader statement.BrokerName, events uint64) (sum statement.Hash, err error) {
	err = l.callPeer(ctx, leader, func(there *process) (err error) {
		sum, err = there.node.Sum(events)
		return err
	})
	return sum, err
}

// Index asks the leader for its event count, over the simulated network.
func (l *process) Index(ctx context.Context, leader statement.BrokerName) (index uint64, err error) {
	err = l.callPeer(ctx, leader, func(there *process) error {
		return there.node.ReadLinearizableAsLeader(ctx, func(s *fsm.State) { index = s.Index() })
	})
	return index, err
}

// Events fetches up to 7 events from another broker, starting at index, over the simulated network.
func (l *process) Events(ctx context.Context, from statement.BrokerName, index uint64) (events [][]byte, err error) {
	err = l.callPeer(ctx, from, func(there *process) (err error) {
		events, _, err = there.node.Events(index, 7)
		return err
	})
	return events, err
}

// ArchiveSnapshot asks another broker for its archive snapshot, over the simulated network.
func (l *process) ArchiveSnapshot(ctx context.Context, from statement.BrokerName) (data []byte, proof statement.Proof,
	err error) {
	ctx, cancel := context.WithTimeout(ctx, archiveSnapshotTimeout)
	defer cancel()
	err = l.callPeer(ctx, from, func(there *process) error {
		_, signed, err := there.node.ArchiveSnapshotProof()
		if signed == nil {
			return cmp.Or(err, errors.New("it has dropped nothing"))
		}
		c, err := there.node.ArchiveSnapshot()
		data = c.Bytes()
		proof = *signed
		return err
	})
	return data, proof, err
}

// archiveSnapshotTimeout limits a simulated download of an archive snapshot. The real pim-brokerd waits this long for the
// response to begin.
const archiveSnapshotTimeout = 3 * time.Second

// callPeer simulates a remote call: it runs the callback with the other broker's process, adding the network delay in both
// directions. It fails if either process is dead.
func (l *process) callPeer(ctx context.Context, at statement.BrokerName, do func(*process) error) error {
	if l.dead.Load() {
		return network.ErrRefused
	}

	links := l.broker.cluster.Network
	if err := links.Deliver(ctx, l.broker.Name, at); err != nil {
		return err
	}
	there := l.broker.cluster.brokers[at].process()
	if there == nil {
		return network.ErrRefused
	}

	if err := do(there); err != nil {
		return err
	}
	if there.dead.Load() {
		return network.ErrReset
	}
	return links.Deliver(ctx, at, l.broker.Name)
}
