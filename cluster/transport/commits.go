package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// commits tracks how far each follower's log matches the leader's, and which commit index the follower has been sent.
type commits struct {
	mu           sync.Mutex // guards term, commit and followers
	term, commit uint64     // the newest commit index to announce, and its term
	followers    map[raft.ServerID]*follower
	sending      sync.WaitGroup
}

type follower struct {
	address raft.ServerAddress
	// next is the template for our next request to this follower, and has no entries. Its PrevLogEntry is the last
	// entry that the follower accepted, and its LeaderCommitIndex is the commit index that we last sent.
	next    raft.AppendEntriesRequest
	sending bool
	early   *earlyAppend // the request that sendEarly sent ahead of raft; cleared when raft next sends entries
}

// AnnounceCommit tells the followers the new commit index right away, in an empty AppendEntries request. Raft would
// send the same request, but only after its CommitTimeout. The index is capped at the last entry that each follower has
// accepted in this term.
func (t *Transport) AnnounceCommit(term, commit uint64) {
	t.commits.mu.Lock()
	defer t.commits.mu.Unlock()
	t.commits.term = term
	t.commits.commit = max(commit, t.commits.commit)
	for id, f := range t.commits.followers {
		t.announceTo(id, f)
	}
}

// announceTo sends the newest commit index to a follower that lacks it, unless a send is in progress. The caller holds
// commits.mu.
func (t *Transport) announceTo(id raft.ServerID, f *follower) {
	request := f.next
	request.LeaderCommitIndex = min(t.commits.commit, request.PrevLogEntry)
	if t.ctx.Err() != nil || f.sending || request.Term != t.commits.term ||
		request.LeaderCommitIndex <= f.next.LeaderCommitIndex {
		return
	}

	f.sending = true
	f.next = request
	t.commits.sending.Go(func() { // The goroutine ends within messageTimeout. If the send fails, raft sends the commit index later.
		_ = t.NetworkTransport.AppendEntries(id, f.address, &request, &raft.AppendEntriesResponse{})
		t.commits.mu.Lock()
		defer t.commits.mu.Unlock()
		f.sending = false
		t.announceTo(id, f)
	})
}

// HasStored reports whether a follower has accepted this leader's entries up to an index, in a term.
func (t *Transport) HasStored(id raft.ServerID, term, index uint64) bool {
	t.commits.mu.Lock()
	defer t.commits.mu.Unlock()
	f := t.commits.followers[id]
	return f != nil && f.next.Term == term && f.next.PrevLogEntry >= index
}

// noteAccepted notes entries that a follower has stored.
func (t *Transport) noteAccepted(id raft.ServerID, to raft.ServerAddress, request raft.AppendEntriesRequest) {
	last := request.Entries[len(request.Entries)-1]
	request.Entries = nil
	request.PrevLogEntry = last.Index
	request.PrevLogTerm = last.Term
	t.commits.mu.Lock()
	defer t.commits.mu.Unlock()
	if t.commits.followers[id] == nil {
		t.commits.followers[id] = &follower{address: to}
	}
	t.commits.followers[id].next = request
	t.announceTo(id, t.commits.followers[id])
}
