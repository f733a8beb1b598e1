package transport

import "github.com/hashicorp/raft"

// NoteSnapshot says that this broker has a snapshot up to a raft entry, and that its log holds nothing up to there that
// contradicts the snapshot.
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

// fitToSnapshot takes out of a leader's request what this broker has in a snapshot. That part is committed, so every
// later leader has the same. Raft would compare it with its log, where it is gone or where a deposed leader's entries
// stand. It would refuse the request, get the same snapshot again, and so on without end.
//
// It also limits the commit index to the entries that the request vouches for. Raft limits it to the end of its own
// log, which may be a deposed leader's.
func fitToSnapshot(request *raft.AppendEntriesRequest, snapshot uint64) {
	count := uint64(len(request.Entries))
	request.LeaderCommitIndex = min(request.LeaderCommitIndex, request.PrevLogEntry+count)
	if request.PrevLogEntry <= snapshot {
		request.Entries = request.Entries[min(snapshot-request.PrevLogEntry, count):]
		request.PrevLogEntry = 0
		request.PrevLogTerm = 0 // raft compares nothing then
	}
}
