package transport

import "github.com/hashicorp/raft"

// Raft's leader syncs new entries to its own disk before it sends them, so a commit waits for two disks in a row. This
// file sends them during the leader's write instead (section 10.2.1 of the Raft dissertation).
//
// Raft sees a follower's response only when it sends the same entries itself, which is after its own write. So it
// commits nothing that it would not have committed anyway. A leader whose write fails or is interrupted never leads in
// that term again, so no other entry can get the same index and term.

// earlyAppend is an AppendEntries request that was sent before raft asked for it.
type earlyAppend struct {
	request  raft.AppendEntriesRequest
	done     chan struct{} // closed when response and err are set
	response raft.AppendEntriesResponse
	err      error
}

// EarlyLog is raft's log store. On the leader, it sends new commands to the followers while it stores them.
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

// takeEarly returns the completed early request that had exactly the entries of raft's request, or nil.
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
