package transport

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// abstainFor is how long a leader that has resigned waits before it stands for election again. That gives the other
// brokers enough time to elect a new leader.
const abstainFor = 3 * time.Second

var errResigned = errors.New("this broker has stepped down as leader")

// resignation records in which term, and at what time, this broker last resigned as leader.
type resignation struct {
	term uint64
	at   time.Time
}

// Resign makes this broker give up its leadership, by blocking all outgoing heartbeats and entries of the given term.
// The other brokers then elect a new leader, and the local raft steps down when its lease expires. This works even
// while raft's main loop is blocked on the disk.
func (t *Transport) Resign(term uint64) { t.resigned.Store(&resignation{term, time.Now()}) }

func (t *Transport) hasResigned(term uint64) bool {
	last := t.resigned.Load()
	return last != nil && last.term == term
}

// RequestPreVote asks another broker whether it would vote for this one. It fails if this broker has just resigned as
// leader, so that it is not elected again at once.
func (t *Transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, request *raft.RequestPreVoteRequest,
	response *raft.RequestPreVoteResponse) error {
	if last := t.resigned.Load(); last != nil && time.Since(last.at) < abstainFor {
		return errResigned
	}
	return t.NetworkTransport.RequestPreVote(id, to, request, response)
}
