package server

import (
	"bytes"
	"context"
	"encoding/base64"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/fsm"
)

const (
	maxOpenBatches = 16 // how many batches of host reports a broker verifies or forwards at once
	// batchBytesAtOnce limits the total size of the host report batches that the leader proposes to Raft at once. It
	// allows one batch of the maximum size, or many small ones. That limits how long other messages wait behind
	// batches.
	batchBytesAtOnce = api.MaxStatementBody
	// How long a batch of host reports may wait to be verified (in openBatch), and then to be proposed to Raft (in
	// awaitTurn). Both waits together end before the host gives up. The second wait also ends before a follower that
	// forwarded the batch gives up.
	batchOpenWait, batchTurnWait = 3 * time.Second, 2 * time.Second
	// Just before a batch is proposed, it waits up to batchYield for users' messages in progress to finish. It checks
	// for that every batchYieldCheck.
	batchYield, batchYieldCheck = 50 * time.Millisecond, 2 * time.Millisecond
)

// batchGate queues batches of host reports separately, so that they do not delay other messages. A host keeps a batch
// that is turned away, and sends it again.
type batchGate struct {
	open     *addressSlots
	deciding *semaphore.Weighted
	ahead    atomic.Int32  // how many higher-priority messages (all but host reports) are in progress
	shed     atomic.Uint64 // how many batches timed out in awaitTurn
}

func newBatchGate() *batchGate {
	return &batchGate{open: newAddressSlots(maxOpenBatches), deciding: semaphore.NewWeighted(batchBytesAtOnce)}
}

// looksLikeBatch guesses whether an unverified request body is a batch of host reports, by looking at its start. A
// wrong guess is harmless, because it only decides which queue the message waits in. An unrecognised batch waits with
// the single reports.
func looksLikeBatch(body []byte) bool {
	const headLength = 1024 // bytes of base64 to decode; enough to reach the "what" field, which gives the report's kind
	encoded, _ := bytes.CutPrefix(body, []byte(`{"payload":"`))
	// On error, the part decoded so far is returned.
	head, _ := base64.StdEncoding.AppendDecode(nil, encoded[:min(len(encoded), headLength)])
	return len(body) <= api.MaxStatementBody && bytes.Contains(head, []byte(`,"what":"batch",`))
}

// openBatch limits how many batches of host reports are verified at once, by waiting for a free slot. A batch that
// another broker forwarded skips the wait, because it has already waited at that broker.
func (s *Server) openBatch(r *http.Request) (release func(), err error) {
	if r.Header.Get(api.HeaderPassed) != "" && s.checkPeer(r) == nil {
		return func() {}, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), batchOpenWait)
	defer cancel()
	return s.takeSlot(ctx, s.batches.open, s.source(r))
}

// enter waits until a message may be proposed to the cluster. Only batches of host reports have to wait. Messages that
// are not host reports are counted in g.ahead, so that batches can let them go first. The caller must call leave
// afterwards.
func (g *batchGate) enter(ctx context.Context, kind fsm.CommandKind, isBatch bool, size int) (leave func(), err error) {
	switch {
	case isBatch:
		return g.awaitTurn(ctx, size)
	case kind == fsm.ReportHost:
		return func() {}, nil
	}
	g.ahead.Add(1)
	return func() { g.ahead.Add(-1) }, nil
}

// awaitTurn waits until a batch of this size fits within batchBytesAtOnce. It then waits briefly for higher-priority
// messages to finish.
func (g *batchGate) awaitTurn(ctx context.Context, size int) (release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, batchTurnWait)
	defer cancel()
	if g.deciding.Acquire(ctx, int64(size)) != nil {
		g.shed.Add(1)
		return nil, broker.Refusef(broker.Unavailable, "try again in a moment", "too many batches of host reports "+
			"are being processed")
	}
	for end := time.Now().Add(batchYield); g.ahead.Load() > 0 && time.Now().Before(end); {
		time.Sleep(batchYieldCheck)
	}
	return func() { g.deciding.Release(int64(size)) }, nil
}
