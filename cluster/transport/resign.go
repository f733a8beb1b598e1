package transport

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// abstainFor is how long a leader that resigned does not stand for election: longer than the others need to elect one.
const abstainFor = 3 * time.Second

var errResigned = errors.New("this broker has stepped down as leader")

// resignation is the newest term that this broker gave up, and when.
type resignation struct {
	term uint64
	at   time.Time
}

// Resign ends this broker's leadership of a term: no more heartbeats or entries of that term leave. The others elect a
// leader, and raft here steps down when its lease ends. That works even while raft's main loop waits for a disk.
func (t *Transport) Resign(term uint64) { t.resigned.Store(&resignation{term, time.Now()}) }

func (t *Transport) hasResigned(term uint64) bool {
	last := t.resigned.Load()
	return last != nil && last.term == term
}

// RequestPreVote sends raft's request, unless this broker has just resigned.
func (t *Transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, request *raft.RequestPreVoteRequest,
	response *raft.RequestPreVoteResponse) error {
	if last := t.resigned.Load(); last != nil && time.Since(last.at) < abstainFor {
		return errResigned
	}
	return t.NetworkTransport.RequestPreVote(id, to, request, response)
}
