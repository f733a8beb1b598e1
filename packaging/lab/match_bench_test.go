//go:build lab

package lab

import (
	"fmt"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
)

// BenchmarkMatch measures what pim-ssh setup adds to each ssh before it connects, with the broker dead.
func BenchmarkMatch(b *testing.B) {
	const runs = 100
	s := fullLab{labtest.Up(b)}
	s.pim(b, "alice", "setup").Want(b, 0)
	s.grant(b, "alice", "db-admin@db1", "1h", "bob")
	s.Kill(b, "b1")
	s.As(b, "alice", "sh", "-c", "ssh -G postgres@db1 | grep ^certificatefile").Want(b, 0)
	each := func(arguments string) float64 {
		line := fmt.Sprintf("for i in $(seq %d); do ssh -TG %s >/dev/null; done", runs, arguments)
		begun := time.Now()
		s.As(b, "alice", "sh", "-ec", line).Want(b, 0)
		return ms(time.Since(begun)) / runs
	}
	for b.Loop() {
		floor := each("-F none postgres@db1")
		b.ReportMetric(each("postgres@db1")-floor, "more-ms")
		b.ReportMetric(each("git@example.org")-floor, "other-host-more-ms")
		b.ReportMetric(floor, "floor-ms")
		b.ReportMetric(30, "goal-ms")
	}
}
