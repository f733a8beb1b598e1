package transport

import "github.com/hashicorp/raft"

// NoteSnapshot records that this broker has a snapshot up to the given raft index. The caller has removed any log
// entries that conflict with the snapshot.
func (t *Transport) NoteSnapshot(index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.snapshot = max(t.snapshot, index)
}

// snapshotIndex returns the index of the last entry in this broker's newest snapshot, or of the last entry that raft
// has applied, whichever is lower.
func (t *Transport) snapshotIndex() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return min(t.snapshot, t.admission.Raft.Load().AppliedIndex())
}

// fitToSnapshot adjusts a request from the leader, to work around two problems in raft.
//
// First, it removes the entries that this broker's snapshot already covers. Raft would look for them in the local log,
// where they are missing or are stale entries from a former leader. Raft would then refuse the request, and the leader
// would resend the same snapshot for ever. Removing the entries is safe, because they are committed, so every later
// leader has the same ones.
//
// Second, it caps the commit index at the request's last entry. Raft caps it only at the end of the local log, and so
// could commit stale entries from a former leader.
func fitToSnapshot(request *raft.AppendEntriesRequest, snapshot uint64) {
	count := uint64(len(request.Entries))
	request.LeaderCommitIndex = min(request.LeaderCommitIndex, request.PrevLogEntry+count)
	if request.PrevLogEntry <= snapshot {
		request.Entries = request.Entries[min(snapshot-request.PrevLogEntry, count):]
		request.PrevLogEntry = 0
		request.PrevLogTerm = 0 // with no previous entry, raft skips its consistency check
	}
}
