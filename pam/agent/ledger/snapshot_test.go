//go:build root

package ledger

import (
	"os"
	"testing"
	"time"

	"pim-ssh/broker/protocol/watch"
)

func TestGrantRevivedByDiskSnapshotEndsOnceHostReconnects(t *testing.T) {
	h := newAgingHost(t)
	revoked := h.grant("alice")
	active := h.grant("erin")
	snapshot := t.TempDir()
	h.must(os.CopyFS(snapshot, os.DirFS(h.agentDir.Path())))
	h.revoke(revoked)

	h.must(os.RemoveAll(h.agentDir.Path()))
	h.must(os.CopyFS(h.agentDir.Path(), os.DirFS(snapshot)))
	h.restart()
	stream := h.NewStream(true, nil)
	h.must(stream.Take(watch.Frame{Dossier: &active}))
	h.must(stream.Take(watch.Frame{Beat: h.clock.Now(), Index: new(uint64(9))}))
	h.runLoop()
	h.wantOpens(active.Stem(), true)
	h.show(revoked, false)
}

func TestAHostRecoversOnceItsClockIsCorrected(t *testing.T) {
	for _, jump := range []time.Duration{9 * time.Hour, -9 * time.Hour, 365 * day, -365 * day} {
		t.Run(jump.String(), func(t *testing.T) {
			h := newAgingHost(t)
			expired := h.grant("erin")
			h.pass(9 * time.Hour)
			revoked := h.revoke(h.grant("alice"))
			now := h.clock.Now()

			h.m.Clock.Set(jump, 0)
			h.restart()
			h.send(watch.Frame{Beat: now})
			h.show(expired, false)
			h.show(revoked, false)

			h.setClockTo(now)
			h.pass(5 * time.Second)
			h.show(expired, false)
			h.show(revoked, false)
			h.grant("alice")
		})
	}
}
