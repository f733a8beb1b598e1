package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Answers gives each outgoing AppendEntries request a sequence number, and records the newest request that each
// follower has answered. The leader uses this to confirm that it still leads.
type Answers struct {
	mu     sync.Mutex // guards sent and newest
	sent   uint64
	newest map[raft.ServerID]answered
}

type answered struct{ number, term uint64 }

// Next returns a new sequence number. Every AppendEntries request that is sent after this call gets a higher one.
func (a *Answers) Next() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sent++
	return a.sent
}

// After reports whether a follower has recently accepted this broker as the leader of the given term. The follower must
// have done so in response to a request whose sequence number is higher than number.
func (a *Answers) After(number, term uint64, id raft.ServerID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.newest[id].number > number && a.newest[id].term == term
}

func (a *Answers) put(id raft.ServerID, answer answered) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.newest == nil {
		a.newest = map[raft.ServerID]answered{}
	}
	if answer.number > a.newest[id].number {
		a.newest[id] = answer
	}
}

// AppendEntries sends raft's request. If sendEarly has already sent the same entries, it reuses that response instead.
func (t *Transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, request *raft.AppendEntriesRequest,
	response *raft.AppendEntriesResponse) (err error) {
	if early := t.takeEarly(id, request); early != nil && !t.hasResigned(request.Term) {
		// Record the request that the follower really received, whose commit index may be lower than the one in raft's
		// request.
		request = &early.request
		*response = early.response
		err = early.err
	} else {
		err = t.send(id, to, request, response)
	}
	if err == nil && response.Success && len(request.Entries) > 0 {
		t.noteAccepted(id, to, *request)
	}
	return err
}

// send sends a request, and notes the answer in Answers before raft sees it.
func (t *Transport) send(id raft.ServerID, to raft.ServerAddress, request *raft.AppendEntriesRequest,
	response *raft.AppendEntriesResponse) error {
	if t.hasResigned(request.Term) {
		return errResigned
	}
	number := t.Answers.Next()
	err := t.NetworkTransport.AppendEntries(id, to, request, response)
	if err == nil && response.Success {
		t.Answers.put(id, answered{number, request.Term})
	}
	return err
}
