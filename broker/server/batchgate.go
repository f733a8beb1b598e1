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
	"pim-ssh/broker/fsm"
)

const (
	maxOpenBatches = 16 // of its own callers, that a broker verifies or has passed on
	// The leader lets the cluster decide so many bytes of batches at once: one of the largest, or many small ones. Any
	// other statement waits behind no more than that.
	batchBytesAtOnce = api.MaxStatementBody
	// How long a batch waits at each step. Together that is less than a host waits for an answer, and the second is less
	// than a broker waits for the leader's.
	batchOpenWait, batchTurnWait = 3 * time.Second, 2 * time.Second
	// A batch whose turn has come still lets people's statements be decided first, for so long at most.
	batchYield, batchYieldCheck = 50 * time.Millisecond, 2 * time.Millisecond
)

// batchGate makes batches of reports wait for each other, so that nothing else waits for them. Hosts keep what is not
// taken, and send it again.
type batchGate struct {
	open     *addressSlots
	deciding *semaphore.Weighted
	ahead    atomic.Int32  // statements other than reports that are being decided
	shed     atomic.Uint64 // batches whose turn did not come
}

func newBatchGate() *batchGate {
	return &batchGate{open: newAddressSlots(maxOpenBatches), deciding: semaphore.NewWeighted(batchBytesAtOnce)}
}

// looksLikeBatch reads the beginning of a proof as hosts write it. The answer chooses a queue and nothing else, so it
// needs no more care: who hides a batch waits among the other reports.
func looksLikeBatch(body []byte) bool {
	const headLength = 1024 // in base64; "what" follows the head and the number
	encoded, _ := bytes.CutPrefix(body, []byte(`{"payload":"`))
	head, _ := base64.StdEncoding.AppendDecode(nil, encoded[:min(len(encoded), headLength)]) // it decodes as far as it can
	return len(body) <= api.MaxStatementBody && bytes.Contains(head, []byte(`,"what":"batch",`))
}

// openBatch waits until a batch may be verified. One that another broker passes on has waited there.
func (s *Server) openBatch(r *http.Request) (release func(), err error) {
	if r.Header.Get(api.HeaderPassed) != "" && s.checkPeer(r) == nil {
		return func() {}, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), batchOpenWait)
	defer cancel()
	return s.takeSlot(ctx, s.batches.open, s.source(r))
}

// enter waits until the cluster may decide a statement, which only a batch has to. The caller calls leave afterwards.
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

// awaitTurn waits until the cluster may decide a batch of this size.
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
