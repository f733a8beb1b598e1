package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/transport"
)

// How long a write waits for a leader before the caller is told to try again, and how often it checks.
const (
	leaderTimeout = 2 * time.Second
	leaderEvery   = 20 * time.Millisecond
)

// listed returns the brokers in the newest policy revision that this broker knows.
func (m *member) listed() map[statement.BrokerName]policy.Broker {
	node := m.node.Load()
	if node == nil {
		return nil
	}
	return node.Chain().Current().Brokers
}

// brokers returns the keys that may open a raft connection. These are the keys of all brokers that the policy has ever
// listed. Removed brokers are included only so that they can be told why they are refused. Package transport does the
// remaining checks once the connection is open.
func (m *member) brokers() []statement.Key {
	node := m.node.Load()
	if node == nil {
		return nil
	}
	return node.Chain().AllBrokerKeys()
}

// identify returns the name of the broker that authenticated on a connection. If its key is listed only in an earlier
// policy revision, identify returns both the name and an error.
func (m *member) identify(conn net.Conn) (statement.BrokerName, error) {
	secure, is := conn.(*tls.Conn)
	if !is {
		return "", errors.New("not a TLS connection")
	}
	key, _ := api.PeerKey(secure.ConnectionState())
	chain := m.node.Load().Chain()
	newest := chain.Ref().Revision
	for doc := range chain.Versions(1, policy.TopicBrokers) {
		for name, listed := range doc.Brokers {
			switch {
			case listed.Identity != key:
			case doc.Revision == newest:
				return name, nil
			default:
				return name,
					fmt.Errorf("policy revision %d does not list broker %s with this key; a steward must sign a "+
						"policy with the lines that pim-brokerd init prints", newest, name)
			}
		}
	}
	return "", errors.New("that key is not in any policy revision")
}

// listedBroker finds another broker in the policy.
func (m *member) listedBroker(name statement.BrokerName) (policy.Broker, error) {
	listed, known := m.listed()[name]
	if !known {
		return policy.Broker{}, fmt.Errorf("broker %s is not in the policy", name)
	}
	return listed, nil
}

// dial reaches another broker to speak raft; both sides check the other's key.
func (m *member) dial(ctx context.Context, name statement.BrokerName) (net.Conn, error) {
	to, err := m.listedBroker(name)
	if err != nil {
		return nil, err
	}
	dialer := tls.Dialer{Config: api.ClientTLS(api.ProtocolRaft, []statement.Key{to.Identity}, &m.secrets.certificate)}
	return dialer.DialContext(ctx, "tcp", to.Address)
}

// Index asks the leader how many events there are.
func (m *member) Index(ctx context.Context, leader statement.BrokerName) (uint64, error) {
	to, err := m.listedBroker(leader)
	if err != nil {
		return 0, err
	}
	return m.calls.Index(ctx, to)
}

// Sum asks the leader for its checksum of the audit log, from the start up to the given number of events.
func (m *member) Sum(ctx context.Context, leader statement.BrokerName, events uint64) (statement.Hash, error) {
	to, err := m.listedBroker(leader)
	if err != nil {
		return statement.Hash{}, err
	}
	sum, err := m.calls.Sum(ctx, to, events)
	return sum, archivedIfExpired(err)
}

// archivedIfExpired marks a broker.Expired error as carryover.ErrArchived. Another broker answers with that error when
// the requested events have been archived and it has deleted its own copy.
func archivedIfExpired(err error) error {
	if broker.KindOf(err) == broker.Expired {
		return fmt.Errorf("%w: %w", carryover.ErrArchived, err)
	}
	return err
}

// ArchiveSnapshot asks another broker for its archive snapshot, which is the brokers' state after the last archived event.
func (m *member) ArchiveSnapshot(ctx context.Context, from statement.BrokerName) ([]byte, statement.Proof, error) {
	to, err := m.listedBroker(from)
	if err != nil {
		return nil, statement.Proof{}, err
	}
	got, err := m.calls.ArchiveSnapshot(ctx, to)
	return got.Data, got.Statement, err
}

// Status asks another broker for its status.
func (m *member) Status(ctx context.Context, name statement.BrokerName, revision uint64) (transport.Status, error) {
	to, err := m.listedBroker(name)
	if err != nil {
		return transport.Status{}, err
	}
	said, err := m.calls.Status(ctx, name, to, revision)
	return transport.Status{Disk: said.Disk, Events: said.Events, Now: said.Now, Low: said.DiskLow,
		Policies: said.Policies}, err
}

// Events asks another broker for events that this one missed.
func (m *member) Events(ctx context.Context, from statement.BrokerName, index uint64) ([][]byte, error) {
	to, err := m.listedBroker(from)
	if err != nil {
		return nil, err
	}
	events, err := m.calls.Events(ctx, to, index)
	return events, archivedIfExpired(err)
}

// Leader returns the broker that writes are forwarded to, and whether it is this one.
func (m *member) Leader(ctx context.Context) (policy.Broker, bool, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for {
		if leader := m.node.Load().Leader(); leader != "" {
			to, err := m.listedBroker(leader)
			return to, leader == m.name, err
		}
		if !backoff.Sleep(ctx, leaderEvery) {
			return policy.Broker{}, false, broker.Refusef(broker.Unavailable, "try again in a moment",
				"the cluster has no leader: %w", errors.Join(fsm.ErrNotLeader, ctx.Err()))
		}
	}
}

// ReadLinearizableAsLeader calls fn with the up-to-date replicated state. It fails unless this broker is the leader.
func (m *member) ReadLinearizableAsLeader(ctx context.Context, fn func(*fsm.State)) error {
	return m.node.Load().ReadLinearizableAsLeader(ctx, fn)
}
