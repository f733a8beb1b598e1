package ledger

import (
	"encoding/hex"
	"fmt"
	"io"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// This file supports the messages and reports that the host signs. Nothing in it affects access.

// HashMachineID returns the hash that identifies a machine in signed messages, so that they do not reveal its
// machine-id.
func HashMachineID(id string) statement.Hash { return statement.HashOf([]byte(strings.TrimSpace(id))) }

// NewHead returns the header for a new message that this host will sign.
func (l *Ledger) NewHead(kind statement.Kind, life statement.Seconds) (statement.Head, error) {
	nonce := make([]byte, 16)
	if _, err := io.ReadFull(l.config.Random, nonce); err != nil {
		return statement.Head{}, fmt.Errorf("cannot generate a nonce: %w", err)
	}
	s := l.Snapshot()
	return statement.Head{V: statement.Version, Kind: kind, Deployment: s.Chain.Deployment(), Policy: s.Chain.Ref(),
		Host: s.Host.Name, Nonce: hex.EncodeToString(nonce), Created: s.Now(), NotAfter: s.Now().Add(life)}, nil
}

// AccountOf returns the own account of a grant's holder; "" for a grant that is not known.
func (l *Ledger) AccountOf(grant string) statement.Account {
	g, _ := l.Lookup(broker.GrantID(grant).Stem())
	return g.Account
}

// BrokerRules returns the brokers' rules version, a number that says which features the cluster has enabled (see
// broker/protocol/feature). It returns 0 before the first contact.
func (l *Ledger) BrokerRules() int64 { return l.Snapshot().Rules }

// HasDailyBudget reports whether the policy lets brokers refuse this host's routine reports when there are too many.
func (l *Ledger) HasDailyBudget() bool { return l.Chain().Current().DailyBudget.Host > 0 }

// IsRemoved reports whether an operator removed this host from the deployment.
func (l *Ledger) IsRemoved() bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.stops[hostRemoved] != nil
}

// Reports queues this host's reports to the brokers. Nothing that it does or returns can allow a session.
type Reports interface {
	// Put queues a report, and never waits.
	Put(statement.Report)
	// Refused reports that somebody was refused; grant may be empty.
	Refused(service string, account statement.Account, grant broker.Stem, why string)
	// Ended reports that a grant is over on this host, and how many sessions and processes ended with it. workLeft
	// means that the notes say that work from the grant may continue.
	Ended(grant broker.Stem, how storage.EndedHow, sessions, processes int, workLeft bool, notes ...string)
	// HasCapacity reports whether the queue can take one more report without dropping another.
	HasCapacity() bool
}

// MarkReported records that the end of a grant has been reported, and returns the grant as it was before the call.
// Prune does not delete an ended grant until MarkReported has been called for it.
func (l *Ledger) MarkReported(stem broker.Stem) Grant {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.dossiers[stem]
	if h == nil {
		return Grant{}
	}
	before := h.grant
	h.grant.Unreported = false
	return before
}
