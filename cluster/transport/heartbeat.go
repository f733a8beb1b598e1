package transport

import "github.com/hashicorp/raft"

// SetHeartbeatHandler ignores raft's fast path for heartbeats. That handler changes the term and state concurrently
// with raft's main loop, without a lock, so the term could decrease, and a broker could lead in a term that another
// broker won.
func (*Transport) SetHeartbeatHandler(func(raft.RPC)) {}

// answerHeartbeat replies directly if rpc is a heartbeat in the current term, and reports whether it did. It bypasses
// raft's main loop, which may be blocked on the disk, because a leader that gets no replies steps down.
//
// This is safe, because the reply changes no state. It only confirms that this broker has not voted in a later term,
// and raft always raises its term before it votes. The main loop still gets the heartbeat afterwards, as if the network
// had delayed it.
func (t *Transport) answerHeartbeat(rpc raft.RPC) bool {
	request, is := rpc.Command.(*raft.AppendEntriesRequest)
	if !is || !isHeartbeat(request) || request.Term != t.admission.Raft.Load().CurrentTerm() {
		return false
	}
	rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax},
		Term: request.Term, Success: true}, nil)
	select {
	case t.heartbeats <- request:
	default: // a heartbeat is already queued
	}
	return true
}

// isHeartbeat reports whether a request is a pure heartbeat, without entries or a commit index.
func isHeartbeat(request *raft.AppendEntriesRequest) bool {
	return request.PrevLogEntry == 0 && len(request.Entries) == 0 && request.LeaderCommitIndex == 0
}

// passHeartbeats forwards heartbeats to raft's main loop after answerHeartbeat has replied to them. It runs until the
// transport closes.
func (t *Transport) passHeartbeats() {
	for {
		select {
		case request := <-t.heartbeats:
			t.pass(raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)})
		case <-t.ctx.Done():
			return
		}
	}
}
