package main

import (
	"slices"
	"testing"
	"time"
)

// failovers holds how long writers waited for the next acknowledged write.
type failovers struct {
	floor   []time.Duration // while nothing happens
	killed  []time.Duration // after the leader got SIGKILL
	stopped []time.Duration // after the leader got SIGTERM
}

// measure starts a cluster, and kills and stops its leader the given number of times.
func (f *failovers) measure(b *testing.B, times int) {
	r := newTestCluster(b)
	writing, stop := r.startWritersEvery(20 * time.Millisecond)
	defer func() {
		stop()
		for _, name := range r.names {
			r.kill(name)
		}
	}()
	for range times {
		f.floor = append(f.floor, r.waitForWrite(writing, time.Now()))
		leader := r.leader()
		now := time.Now()
		r.kill(leader)
		f.killed = append(f.killed, r.waitForWrite(writing, now))
		r.startAll()
		leader = r.leader()
		now = time.Now()
		r.stop(leader)
		f.stopped = append(f.stopped, r.waitForWrite(writing, now.Add(50*time.Millisecond)))
		r.startAll()
	}
}

// BenchmarkFailover measures how long after the leader is killed or stopped the next write is acknowledged. Its
// baseline is a write while nothing happens.
func BenchmarkFailover(b *testing.B) {
	// Use several clusters, because after 40 seconds in one, a writer reaches the limit of fsm.MaxEnded returned grants.
	const clusters, times = 4, 5
	var f failovers
	for b.Loop() {
		for range clusters {
			f.measure(b, times)
		}
	}
	for _, took := range [][]time.Duration{f.floor, f.killed, f.stopped} {
		slices.Sort(took)
	}
	b.ReportMetric(milliseconds(f.floor[len(f.floor)/2]), "floor-ms")
	b.ReportMetric(milliseconds(f.killed[len(f.killed)/2]), "p50-ms")
	b.ReportMetric(milliseconds(f.killed[len(f.killed)-1]), "max-ms")
	b.ReportMetric(milliseconds(f.stopped[len(f.stopped)/2]), "stopped-ms")
}
