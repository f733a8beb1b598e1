package transport

import "github.com/hashicorp/raft"

// NoteSnapshot records that this broker has a snapshot up to the given raft index. The caller has removed any log
// entries that conflict with the snapshot.
func (t *Transport) NoteSnapshot(index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.snapshot = max(t.snapshot, index)
}

// snapshotIndex returns the newest entry that raft has both in a snapshot and applied.
func (t *Transport) snapshotIndex() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return min(t.snapshot, t.admission.Raft.Load().AppliedIndex())
}

// fitToSnapshot removes from a leader's request the entries that this broker already has in a snapshot. They are
// committed, so every later leader has the same ones. Raft would compare them with its log, where they are missing or
// are a deposed leader's entries. It would then refuse the request and be sent the same snapshot, in an endless loop.
//
// It also limits the commit index to the entries that the request vouches for. Raft limits it to the end of its own
// log, which may be a deposed leader's.
func fitToSnapshot(request *raft.AppendEntriesRequest, snapshot uint64) {
	count := uint64(len(request.Entries))
	request.LeaderCommitIndex = min(request.LeaderCommitIndex, request.PrevLogEntry+count)
	if request.PrevLogEntry <= snapshot {
		request.Entries = request.Entries[min(snapshot-request.PrevLogEntry, count):]
		request.PrevLogEntry = 0
		request.PrevLogTerm = 0 // with no previous entry, raft skips its consistency check
	}
}
