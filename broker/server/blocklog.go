package server

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
)

// blocksPerFrame keeps a frame below watch.MaxFrame even if every signed message has the maximum size.
const blocksPerFrame = 32

// blockLog collects the signed messages that block and unblock keys, so that they can be sent to hosts. It must read
// them from the audit log, because the state keeps neither the signatures nor any unblocks.
//
// A background goroutine does the reading, so that hosts' streams never wait for the log. After a restart, the
// goroutine resumes from the position that was saved in the history file.
type blockLog struct {
	start  sync.Once
	newest atomic.Pointer[blockView]
}

// blockView is an immutable snapshot of the key blocks in the audit log up to some event.
type blockView struct {
	ready    bool          // the log was read to its end
	found    []loggedBlock // the newest block or unblock of each key, sorted by event index
	digest   statement.Hash
	outdated chan struct{} // closed when there is a newer view
}

type loggedBlock struct {
	watch.KeyStatement
	index uint64
	lift  bool
	order broker.BlockOrder
}

// blockView returns the latest snapshot of the blocked and unblocked keys. The first call starts a goroutine that
// updates the snapshot from the audit log until the server stops.
func (s *Server) blockView() *blockView {
	s.blocks.start.Do(func() {
		s.blocks.newest.Store(&blockView{outdated: make(chan struct{})})
		go s.followBlocks()
	})
	return s.blocks.newest.Load()
}

func (s *Server) followBlocks() {
	newest := map[statement.Key]loggedBlock{}
	changed := true
	unlisted := map[statement.Key]loggedBlock{}
	var revision uint64 // the policy revision in which we last looked for the blocked keys that are not yet in the policy
	saved := cmp.Or(s.history.Blocks.Load(), &history.Blocks{})
	var read [][]byte // the block and unblock events handled so far
	for next := saved.End; ; {
		leaves, end, grown, err := s.eventsOrKept(next)
		leaves = lists.Keep(leaves, func(leaf []byte) bool {
			return event.MayBeKind(leaf, "KeysBlocked", "KeysUnblocked")
		})
		if len(read) == 0 {
			leaves = slices.Concat(saved.Events, leaves)
		}

		var found []loggedBlock
		if err == nil {
			found, err = blocksIn(leaves)
		}
		for _, b := range found {
			unlisted[b.Key] = b
		}

		if err == nil && len(unlisted) > 0 {
			before := len(unlisted)
			err = s.cluster.ReadUnconfirmed(context.Background(), func(state *fsm.State) {
				if len(found) > 0 || revision != state.Chain().Ref().Revision {
					revision = state.Chain().Ref().Revision
					moveListed(state, unlisted, newest)
				}
			})
			changed = changed || len(unlisted) < before
		}

		if err == nil {
			for _, leaf := range leaves {
				// Copy the event. Its bytes are part of a large buffer of events, which could otherwise never be freed.
				read = append(read, bytes.Clone(leaf))
			}
			s.history.Blocks.Store(&history.Blocks{Events: read, End: end})
		}

		var again <-chan time.Time
		switch {
		case err != nil:
			s.log.Error("cannot read the audit log, so hosts will not receive newly blocked keys", "index", next, "error", err)
			end = next
			grown = nil
			again = time.After(watch.BeatEvery * time.Second)
		case end > next:
			again = time.After(0)
		case changed:
			close(s.blocks.newest.Swap(newBlockView(newest)).outdated)
			changed = false
		}

		next = end
		select {
		case <-s.stopping:
			return
		case <-grown:
		case <-again:
		}
	}
}

// moveListed moves a key block from the map "from" to the map "to" once the policy has listed the key.
//
// A key can be blocked while the revision that adds the key is still waiting. Hosts refuse a block for a key that they
// do not know, so they must get that revision first. To ensure that order, the block's event index is raised to at
// least that of the revision.
func moveListed(state *fsm.State, from, to map[statement.Key]loggedBlock) {
	for key, b := range from {
		if listedAt, isListed := state.FirstListed(key); isListed {
			b.index = max(b.index, listedAt)
			to[key] = b
			delete(from, key)
		}
	}
}

func blocksIn(leaves [][]byte) (found []loggedBlock, err error) {
	for _, leaf := range leaves {
		ev, err := event.Decode(leaf)
		if err != nil {
			return nil, err
		}
		var proof statement.Proof
		switch e := ev.(type) {
		case *event.KeysBlocked:
			proof = e.Proof
		case *event.KeysUnblocked:
			proof = e.Proof
		default:
			continue
		}

		var b statement.Block
		if err := statement.DecodeStrict(proof.Payload, &b); err != nil {
			return nil, err
		}
		for _, key := range b.Keys {
			found = append(found, loggedBlock{watch.KeyStatement{Key: key, Proof: proof}, ev.Head().Index, b.Lift,
				broker.OrderOf(b)})
		}
	}
	return found, nil
}

func newBlockView(newest map[statement.Key]loggedBlock) *blockView {
	view := &blockView{ready: true, outdated: make(chan struct{})}
	blocked := map[statement.Key]broker.BlockOrder{}
	for key, b := range newest {
		view.found = append(view.found, b)
		if !b.lift {
			blocked[key] = b.order
		}
	}

	slices.SortFunc(view.found, func(a, b loggedBlock) int {
		return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.Key, b.Key))
	})
	view.digest = broker.BlocksDigest(blocked)
	return view
}

// from returns the position in v.found of the first block or unblock at or after an event index.
func (v *blockView) from(index uint64) int {
	at, _ := slices.BinarySearchFunc(v.found, index,
		func(b loggedBlock, index uint64) int { return cmp.Compare(b.index, index) })
	return at
}

// blockFeed tracks which blocks have been sent on one host's stream.
type blockFeed struct {
	digest statement.Hash // hash of the list of blocked keys that the host had when it connected
	begun  bool           // the first frame was sent
	next   uint64         // the host already has all key blocks that were logged before this event index
}

// sendBlocks sends the key blocks and unblocks that the host lacks, and returns a channel that is closed when there are
// more. It holds a block back until the stream has sent all earlier events, because the host first needs the policy
// revisions among them.
func (st *stream) sendBlocks() (<-chan struct{}, error) {
	feed := st.blocks
	if feed == nil {
		return nil, nil
	}
	view := st.server.blockView()
	if !view.ready {
		return view.outdated, nil
	}

	if !feed.begun && feed.digest == view.digest && len(view.found) > 0 {
		feed.next = view.found[len(view.found)-1].index + 1
	}
	due := view.found[view.from(feed.next):view.from(max(feed.next, st.next))]
	all := !feed.begun && feed.digest != view.digest

	for len(due) > 0 || !feed.begun {
		frame := watch.BlocksFrame{More: len(due) > blocksPerFrame, All: all}
		for _, b := range due[:min(len(due), blocksPerFrame)] {
			frame.Keys = append(frame.Keys, b.KeyStatement)
			feed.next = b.index + 1
		}
		if err := st.write([]watch.Frame{{Blocks: &frame}}); err != nil {
			return nil, err
		}
		due = due[len(frame.Keys):]
		feed.begun = true
	}
	return view.outdated, nil
}
