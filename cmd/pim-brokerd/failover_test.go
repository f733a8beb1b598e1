package main

import (
	"slices"
	"testing"
	"time"
)

// BenchmarkFailover is how long after a leader's kill -9, and after it was told to stop, the next write is
// acknowledged. Its floor is a write while nothing happens.
func BenchmarkFailover(b *testing.B) {
	r := newTestCluster(b)
	writing, stop := r.startWritersEvery(20 * time.Millisecond)
	defer stop()
	const times = 20
	var floor, killed, stopped []time.Duration
	for b.Loop() {
		for range times {
			floor = append(floor, r.waitForWrite(writing, time.Now()))
			leader := r.leader()
			now := time.Now()
			r.kill(leader)
			killed = append(killed, r.waitForWrite(writing, now))
			r.startAll()
			leader = r.leader()
			now = time.Now()
			r.stop(leader)
			stopped = append(stopped, r.waitForWrite(writing, now.Add(50*time.Millisecond)))
			r.startAll()
		}
	}
	for _, took := range [][]time.Duration{floor, killed, stopped} {
		slices.Sort(took)
	}
	b.ReportMetric(milliseconds(floor[len(floor)/2]), "floor-ms")
	b.ReportMetric(milliseconds(killed[len(killed)/2]), "p50-ms")
	b.ReportMetric(milliseconds(killed[len(killed)-1]), "max-ms")
	b.ReportMetric(milliseconds(stopped[len(stopped)/2]), "stopped-ms")
}
