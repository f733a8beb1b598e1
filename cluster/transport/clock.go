package transport

import (
	"context"
	"encoding/json/v2"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

const (
	refuseFor    = 5 * time.Second // how long to ignore a leader whose clock is ahead; enough to elect another
	clockTimeout = 1 * time.Second // how long to wait for another broker's time
	trustFor     = 30              // After a timestamp passes the clock check, timestamps up to this many seconds later need no check.
)

// errAhead refuses a message from a leader whose clock may be ahead.
var errAhead = errors.New("the leader's timestamps are ahead of most brokers' clocks")

// Clocks protects the cluster against a leader whose clock is ahead.
//
// If a new entry's timestamp seems to be in the future, this broker asks the voters for their time. If the timestamp is
// ahead of most of their clocks, this broker does not store the entry, so it is never committed. The broker also
// ignores the leader for a while, so that another is elected. If only its own clock is behind, it keeps following the
// leader.
type Clocks struct {
	now   func() statement.Time
	votes func() []Seat
	ask   func(context.Context, statement.BrokerName) (Status, error)
	log   *slog.Logger

	mu           sync.Mutex // guards asking, refusedUntil and trustedUntil
	asking       bool
	refusedUntil map[raft.ServerID]time.Time // leaders whose clock is ahead
	trustedUntil statement.Time              // timestamps up to this time are accepted without asking the other brokers
}

// NewClocks returns a Clocks. The votes callback lists the cluster's members, and the ask callback fetches a member's
// time.
func NewClocks(now func() statement.Time, votes func() []Seat,
	ask func(context.Context, statement.BrokerName) (Status, error), log *slog.Logger) *Clocks {
	return &Clocks{now: now, votes: votes, ask: ask, log: log, refusedUntil: map[raft.ServerID]time.Time{}}
}

// check returns errAhead if a message must be kept from raft because the sender's clock may be ahead. It may also
// return the suspicious timestamp. The caller must then pass the timestamp to c.compare, which asks the other brokers
// for their time.
func (c *Clocks) check(id raft.ServerID, sent any) (ahead statement.Time, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, handsOver := sent.(*raft.TimeoutNowRequest); !handsOver && time.Now().Before(c.refusedUntil[id]) {
		return 0, errAhead
	}

	entries, is := sent.(*raft.AppendEntriesRequest)
	if !is {
		return 0, nil
	}
	for _, entry := range entries.Entries {
		if at := timeOf(entry); entry.Index > entries.LeaderCommitIndex && at > max(c.now().Add(event.MaxSkew), c.trustedUntil) {
			if c.asking {
				return 0, errAhead
			}
			c.asking = true
			return at, errAhead
		}
	}
	return 0, nil
}

// timeOf returns the leader's timestamp on a raft entry, or 0 if the entry is not a valid command.
func timeOf(entry *raft.Log) statement.Time {
	var command struct {
		At statement.Time `json:"at"`
	}
	if entry.Type != raft.LogCommand || json.Unmarshal(storage.EntryJSON(entry.Data), &command) != nil {
		return 0 // rejecting a malformed command is the state machine's job
	}
	return command.At
}

// compare checks a leader's timestamp against the voters' clocks. If it is ahead of most, the leader is refused for a
// while. Otherwise the timestamp is trusted.
func (c *Clocks) compare(ctx context.Context, leader raft.ServerID, at statement.Time) {
	most := c.most(ctx, func(now statement.Time) bool { return at > now.Add(event.MaxSkew) })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asking = false
	if most {
		c.refusedUntil[leader] = time.Now().Add(refuseFor)
		c.log.Error("CLOCK: the leader's timestamps are ahead of most brokers' clocks; ignoring it so that another broker is elected", "leader",
			leader, "stamped", at, "clock", c.now())
		return
	}
	c.trustedUntil = at.Add(trustFor)
}

// Differ reports whether this broker's clock differs from most clocks of the members that vote.
func (c *Clocks) Differ(ctx context.Context) bool {
	own := c.now()
	return c.most(ctx, func(now statement.Time) bool {
		return now > own.Add(event.MaxSkew) || own > now.Add(event.MaxSkew)
	})
}

// most reports whether the predicate is true for the clocks of a majority of the voters. An unreachable voter counts as
// false.
func (c *Clocks) most(ctx context.Context, holds func(statement.Time) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()

	votes := slices.DeleteFunc(c.votes(), func(s Seat) bool { return !s.Votes })
	count := 0
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, seat := range votes {
		asked.Go(func() {
			status, err := c.ask(ctx, seat.Name)
			mu.Lock()
			defer mu.Unlock()
			if err == nil && holds(status.Now) {
				count++
			}
		})
	}
	asked.Wait()
	return 2*count > len(votes)
}
