package logtest

import (
	"slices"
	"sync"
	"testing"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Leaves is an event log in memory, as cluster.Node serves it.
type Leaves struct {
	mu        sync.Mutex
	all       [][]byte
	carryover *carryover.Snapshot
}

// Follow appends those events of l that s does not have yet.
func (s *Leaves) Follow(l *brokertest.Log) *Leaves {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range l.Events[len(s.all):] {
		leaf, err := event.Encode(e)
		if err != nil {
			panic(err)
		}
		s.all = append(s.all, leaf)
	}
	return s
}

// Events returns at most limit events from index on.
func (s *Leaves) Events(index uint64, limit int) ([][]byte, <-chan struct{}, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isKept := func(k carryover.Kept) bool { return k.Index == index && limit == 1 }
	if index < s.carryover.Size() && !slices.ContainsFunc(s.carryover.Kept(), isKept) {
		return nil, nil, carryover.ErrArchived
	}
	rest := s.all[min(int(index), len(s.all)):]
	return rest[:min(limit, len(rest))], nil, nil
}

// Sum identifies a prefix of the log, of the given length, by the hash of its last event.
func (s *Leaves) Sum(events uint64) (statement.Hash, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if events == 0 || events > uint64(len(s.all)) {
		return statement.Hash{}, nil
	}
	return statement.HashOf(s.all[events-1]), nil
}

// Drop marks the events that an archive snapshot covers as archived.
func (s *Leaves) Drop(c *carryover.Snapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.carryover = c
}

// First returns the index of the first event that is not dropped.
func (s *Leaves) First() uint64 {
	c, _ := s.ArchiveSnapshot()
	return c.Size()
}

// ArchiveSnapshot returns the archive snapshot that was passed to Drop, or nil.
func (s *Leaves) ArchiveSnapshot() (*carryover.Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.carryover, nil
}

// CarryoverAfter builds an archive snapshot from an earlier one, which may be nil, and the leaves that follow it.
// Leaves after the last whole bundle are ignored.
func CarryoverAfter(t testing.TB, from *carryover.Snapshot, leaves [][]byte) (c *carryover.Snapshot) {
	t.Helper()
	b, err := carryover.NewBuilder(from)
	for i := 0; err == nil && i < len(leaves)-len(leaves)%statement.ArchiveStep; i++ {
		err = b.Add(leaves[i])
	}
	if err == nil {
		c, err = b.Snapshot()
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}
