package transport

import "github.com/hashicorp/raft"

// SetHeartbeatHandler does nothing, so that raft's fast path for heartbeats is never used. The handler that raft passes
// in would change the term and state without a lock, racing with raft's main loop. The term could then decrease, and a
// broker could act as the leader in a term that another broker won.
func (*Transport) SetHeartbeatHandler(func(raft.RPC)) {}

// answerHeartbeat replies to rpc right away if it is a heartbeat in the current term, and reports whether it did.
// Raft's main loop may be blocked on the disk. If the reply had to wait for it, the leader could time out and step
// down.
//
// Replying here is safe, because it changes no state. The reply only promises that this broker has not voted in a later
// term. That is true, since raft always raises its term before it votes. The main loop still gets the heartbeat
// afterwards, as if the network had delayed it.
func (t *Transport) answerHeartbeat(rpc raft.RPC) bool {
	request, is := rpc.Command.(*raft.AppendEntriesRequest)
	if !is || !isHeartbeat(request) || request.Term != t.admission.Raft.Load().CurrentTerm() {
		return false
	}
	rpc.Respond(&raft.AppendEntriesResponse{ProtocolVersion: raft.ProtocolVersionMax,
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
