package transport

import "github.com/hashicorp/raft"

// The raft library syncs new entries to the leader's disk before it sends them to the followers, so a commit waits for
// two disk writes in a row. This file sends the entries during the leader's write instead (section 10.2.1 of the Raft
// dissertation).
//
// Sending early cannot make raft commit too soon. Raft sees a follower's response only when it tries to send the same
// entries itself, which is after its own write.
//
// It is also safe if the leader's write fails or is interrupted after the followers have the entries. That broker never
// leads in the same term again, so no different entry can get the same index and term.

// earlyAppend is an AppendEntries request that we sent to a follower while the leader was still writing the entries to
// its own disk, together with the response.
type earlyAppend struct {
	request  raft.AppendEntriesRequest
	done     chan struct{} // closed when response and err are set
	response raft.AppendEntriesResponse
	err      error
}

// EarlyLog wraps raft's log store. On the leader, it sends new commands to the followers in parallel with writing them
// to the local disk.
type EarlyLog struct {
	raft.LogStore
	Transport *Transport
}

// StoreLogs stores entries. Only raft's main loop calls it, so raft's state cannot change meanwhile.
func (l EarlyLog) StoreLogs(entries []*raft.Log) error {
	r := l.Transport.admission.Raft.Load()
	if r != nil && r.State() == raft.Leader && entries[0].Type == raft.LogCommand {
		l.Transport.sendEarly(entries, r.CommitIndex())
	}
	return l.LogStore.StoreLogs(entries)
}

// sendEarly sends entries to each follower that has accepted all earlier ones in this term.
func (t *Transport) sendEarly(entries []*raft.Log, commit uint64) {
	t.commits.mu.Lock()
	defer t.commits.mu.Unlock()
	for id, f := range t.commits.followers {
		if t.ctx.Err() != nil || f.next.Term != entries[0].Term || f.next.PrevLogEntry+1 != entries[0].Index {
			continue
		}
		early := &earlyAppend{request: f.next, done: make(chan struct{})}
		early.request.Entries = entries
		early.request.LeaderCommitIndex = commit
		f.early = early
		t.commits.sending.Go(func() {
			defer close(early.done)
			early.err = t.send(id, f.address, &early.request, &early.response)
		})
	}
}

// takeEarly checks whether sendEarly has already sent exactly the entries in raft's request. If so, it waits for the
// follower's response and returns that exchange. Otherwise it returns nil.
func (t *Transport) takeEarly(id raft.ServerID, request *raft.AppendEntriesRequest) *earlyAppend {
	var early *earlyAppend
	t.commits.mu.Lock()
	if f := t.commits.followers[id]; f != nil && len(request.Entries) > 0 {
		early = f.early
		f.early = nil
	}
	t.commits.mu.Unlock()
	if early == nil || early.request.Term != request.Term || early.request.PrevLogEntry != request.PrevLogEntry ||
		len(early.request.Entries) != len(request.Entries) {
		return nil
	}
	<-early.done
	return early
}
