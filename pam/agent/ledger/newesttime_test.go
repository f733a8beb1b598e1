//go:build root

package ledger

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

func TestLatestTimeSeenIsLoweredOnlyIfABrokerAgreesWithTheHostsClock(t *testing.T) {
	h := newAgingHost(t)
	h.m.Clock.Pass(time.Second - time.Duration(h.clock.Wall().Nanosecond()))
	now := h.clock.Now()
	boot := h.clock.Boot()
	const limit = clock.MaxBehind
	for name, c := range map[string]struct {
		wallAge, bootAge      statement.Seconds // of the last contact
		certain, newest, want statement.Seconds // ahead of the clock
	}{
		"a contact three beats ago":       {15, 15, 0, 3600, 0},
		"older by the wall clock":         {16, 0, 0, 3600, 3600},
		"older by the boot clock":         {0, 16, 0, 3600, 3600},
		"a certain time a little ahead":   {0, 0, limit, 3600, limit},
		"a certain time further ahead":    {0, 0, limit + 1, 3600, 3600},
		"a newest time that locks nobody": {0, 0, 0, limit, limit},
	} {
		h.contact = Contact{Wall: now.Add(-c.wallAge), Boot: boot - c.bootAge.Std()}
		h.certain = certainTime{time: now.Add(c.certain), boot: boot}
		h.newestTime = now.Add(c.newest)
		h.Maintain()
		if h.Snapshot().NewestTime != now.Add(c.want) {
			t.Errorf("%s: it is %d s ahead, want %d", name, h.Snapshot().NewestTime.Sub(now), c.want)
		}
	}
}

func TestSignedTimestampFarInTheFutureDoesNotRaiseTheLatestTimeSeen(t *testing.T) {
	const limit = clock.MaxBehind
	for ahead, want := range map[statement.Seconds]statement.Seconds{limit: limit, limit + 1: 0} {
		h := newAgingHost(t)
		h.m.Clock.Set(ahead.Std(), 0)
		d := h.approve(h.request("alice", nil))
		h.m.Clock.Set(-ahead.Std(), 0)
		h.send(watch.Frame{Dossier: &d})
		h.runLoop()
		h.restart()
		if got := h.m.LoadAgentDir().NewestTime.Sub(h.clock.Now()); got != want {
			t.Errorf("a grant %d s ahead put it %d s ahead, want %d", ahead, got, want)
		}
	}
}

func TestIdleHostRewritesTimestampFilesOnlyPeriodically(t *testing.T) {
	h := newAgingHost(t)
	h.agentDir.Discard(storage.NewestTimeFile)
	h.agentDir.Discard(storage.CertainTimeFile)
	for _, seconds := range []statement.Seconds{0, clock.MaxBehind/2 - 1, 1} {
		h.m.Clock.Pass(seconds.Std())
		h.Maintain()
		if want := seconds == 1; h.agentDir.Has(storage.NewestTimeFile) != want || h.agentDir.Has(storage.CertainTimeFile) != want {
			t.Errorf("%d s later, want them written: %v", seconds, want)
		}
	}
}

func TestSavedTimeSinceLastBrokerContactIsIgnoredAfterAReboot(t *testing.T) {
	for name, c := range map[string]struct {
		change func(h *agingHost, path string)
		want   time.Duration
	}{
		"a restart":       {func(*agingHost, string) {}, time.Hour},
		"a reboot":        {func(h *agingHost, _ string) { h.m.BootID += "+" }, time.Minute},
		"another contact": {func(h *agingHost, _ string) { h.must(h.agentDir.PutTime(storage.ContactFile, h.clock.Now())) }, 0},
		"a damaged file": {func(h *agingHost, path string) {
			data, _ := os.ReadFile(path)
			h.must(os.WriteFile(path, append(data, '{'), 0o600))
		}, time.Minute},
	} {
		h := newAgingHost(t)
		h.m.Clock.Set(time.Minute, time.Hour)
		c.change(h, filepath.Join(h.config.RunDir, contactFile))
		h.restart()
		if got := (h.clock.Boot() - h.Snapshot().Contact.Boot).Truncate(time.Second); got != c.want {
			t.Errorf("after %s it is %v old, want %v", name, got, c.want)
		}
	}
}

func TestExpiredRequestsStayExpiredAfterRestartWithClockSetBack(t *testing.T) {
	h := newAgingHost(t)
	expired := broker.RequestSpan{Asked: h.clock.Now() - 600, Until: h.clock.Now()}
	h.must(h.agentDir.PutForgotten(storage.Forgotten{Expired: expired}))
	h.m.Clock.Set(-time.Hour, 0)
	h.restart()
	if !h.forgotten.Covers(expired) {
		t.Error("a request whose tombstone was deleted can open again")
	}
}

func TestClockRollbackIsDetectedEvenIfTimestampFileIsCorrupt(t *testing.T) {
	h := newAgingHost(t)
	before := h.clock.Now()
	h.must(h.agentDir.PutTime(storage.CertainTimeFile, before))
	h.must(h.agentDir.Put([]byte("damaged"), storage.NewestTimeFile))
	h.m.Clock.Set(-time.Hour, 0)
	for _, when := range []string{"one restart", "two restarts"} {
		h.restart()
		if got := h.Snapshot().NewestTime; got != before {
			t.Errorf("after %s, the newest time is %s, want %s", when, got, before)
		}
	}
}
