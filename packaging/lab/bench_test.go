//go:build lab && slow

package lab

import (
	mathrand "math/rand/v2"
	"slices"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// report reports the median and the worst of a benchmark's times, and the median of floor, which holds the baseline's
// times.
func report(b *testing.B, what string, took, floor []time.Duration) {
	b.Helper()
	b.ReportMetric(0, "ns/op") // hide ns/op, which would mostly measure setup
	b.ReportMetric(median(took), what+"-ms")
	b.ReportMetric(milliseconds(slices.Max(took)), "worst-ms")
	b.ReportMetric(median(floor), "floor-ms")
}

func median(took []time.Duration) float64 {
	sorted := slices.Sorted(slices.Values(took))
	return milliseconds(sorted[len(sorted)/2])
}

func milliseconds(d time.Duration) float64 { return float64(d.Round(10*time.Microsecond)) / 1e6 }

// BenchmarkRevoke measures from the return of `pim-ssh revoke` to the end of everything under the grant. The floor is
// to kill the same processes from outside.
func BenchmarkRevoke(b *testing.B) {
	s := fullLab{labtest.Up(b, "--hosts", "1")}
	var took, floor []time.Duration
	for range max(b.N, 5) {
		id := s.openEscapes(b)
		s.pim(b, "dave", "revoke", id, "--no-wait").Want(b, 0)
		returned := time.Now()
		s.awaitEscapesGone(b)
		took = append(took, time.Since(returned))

		id = s.openEscapes(b)
		killed := time.Now()
		for _, shape := range revocationEscapes {
			kill9(b, s.running(b, "db1", shape.seen))
		}
		s.awaitEscapesGone(b)
		floor = append(floor, time.Since(killed))
		s.pim(b, "alice", "cancel", id).Ended(b)
	}
	report(b, "revoke", took, floor)
}

// BenchmarkNextLeader measures from the leader's SIGKILL to the next answered statement, while people work. The floor
// is the same wait without a kill.
func BenchmarkNextLeader(b *testing.B) {
	s := fullLab{labtest.Up(b, "--brokers", "3")}
	c := newLoad(b, s)
	seed := randomSeed(b)
	c.start(seed)
	var floor []time.Duration
	for range 10 {
		now := time.Now()
		wait.Within(b, "an answer", time.Minute, func() bool { return c.nextAnswerAfter(now) != 0 })
		floor = append(floor, c.nextAnswerAfter(now))
	}
	took, _ := c.killLeaders(b, mathrand.New(mathrand.NewPCG(seed, 9)), max(b.N, 15))
	c.finish()
	report(b, "next-answer", took, floor)
}

// BenchmarkWithoutTheFirstBroker measures a command whose pim-ssh asks a broker first that is switched off. The floor
// is the same with all brokers.
func BenchmarkWithoutTheFirstBroker(b *testing.B) {
	s := fullLab{labtest.Up(b, "--brokers", "3", "--hosts", "1")}
	asks := func() (took []time.Duration) {
		for range max(b.N, 5) {
			took = append(took, s.pim(b, "alice", "account", "whoami").Want(b, 0).Took)
		}
		return took
	}
	floor := asks()
	s.KillMachine(b, "b1")
	s.leader(b)
	report(b, "whoami", asks(), floor)
}
