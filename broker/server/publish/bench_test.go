package publish

import (
	"log/slog"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
)

// BenchmarkLoadRecord compares the time to load a record of 100,000 entries with that of 10,000: old entries should
// cost almost nothing.
func BenchmarkLoadRecord(b *testing.B) {
	for b.Loop() {
		small := loadTime(b, 10_000)
		large := loadTime(b, 99_856) // their last bundles are equally long
		b.ReportMetric(large.Seconds()*1000, "best-ms")
		b.ReportMetric(small.Seconds()*1000, "floor-ms")
	}
}

// loadTime returns the shortest time in which a publisher loads an audit log with the given number of events.
func loadTime(b *testing.B, entries int) time.Duration {
	b.Helper()
	d := brokertest.New(b, nil)
	log := logtest.NewLive(b, d)
	log.AddRefusals(d, 1)
	last, err := event.Decode(log.Leaves[len(log.Leaves)-1])
	must(b, err)
	for filler := last.(*event.StatementRefused); len(log.Leaves) < entries; {
		next := *filler
		next.Index = log.State.Index()
		leaf, err := event.Encode(&next)
		must(b, err)
		log.Leaves = append(log.Leaves, leaf)
		fsm.Evolve(log.State, &next)
	}
	publisher := &Publisher{Dir: b.TempDir(), Key: d.LogKey, Events: log, Log: slog.New(slog.NewTextHandler(b.Output(), nil))}
	must(b, publisher.Once())
	best := time.Hour
	for range 200 {
		again := &Publisher{Dir: publisher.Dir, Key: d.LogKey, Events: log, Log: publisher.Log}
		start := time.Now()
		must(b, again.Once())
		best = min(best, time.Since(start))
	}
	return best
}
