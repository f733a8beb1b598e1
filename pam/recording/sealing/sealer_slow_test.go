//go:build root && slow

package sealing

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
)

func TestEachShortSudoCommandProducesOnlyOneChunkAndOneReport(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordOn)
	h.onOwnDisk("64m") // in memory: the outbox syncs each report
	h.start().grant("alice")
	r := h.sudo("alice")
	const perTick = 50
	runs := many(1500)
	for range runs / perTick {
		for range perTick {
			sender := r.record("python3")
			sender.Add(recording.KindOutput, []byte("ok"))
			h.end(sender)
		}
		h.mu.Lock()
		if syncs := h.journal.unsynced(); len(syncs) > 4 {
			t.Errorf("%d runs need these syncs: %v", perTick, syncs)
		}
		h.mu.Unlock()
		h.step()
	}
	h.settle()
	if pieces := h.Stats().Sealed; pieces != uint64(runs) {
		t.Errorf("%d pieces", pieces)
	}
	all := h.play()
	for _, p := range all {
		h.wantPlayed(p, "ok[end]", 0)
		if len(p.anchors) != 1 || len(all) != runs {
			t.Fatalf("%d recordings, one with %d anchors", len(all), len(p.anchors))
		}
	}
}
