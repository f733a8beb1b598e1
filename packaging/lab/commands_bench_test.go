//go:build lab && slow

package lab

import (
	"fmt"
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

// BenchmarkCommands measures pim-ssh status. The floor is an ssh that only reads its configuration.
func BenchmarkCommands(b *testing.B) {
	const runs = 40
	s := fullLab{labtest.Up(b)}
	s.pim(b, "alice", "login", "--setup", "--no-sso").Want(b, 0)
	s.grant(b, "alice", "db-admin@db1", "1h", "bob")
	each := func(b *testing.B, command string) float64 {
		line := fmt.Sprintf("for i in $(seq %d); do %s >/dev/null; done", runs, command)
		return ms(s.As(b, "alice", "sh", "-ec", line).Want(b, 0).Took) / runs
	}
	for range 5 {
		b.Run("status", func(b *testing.B) {
			b.ReportMetric(each(b, "ssh -TG -F none db1"), "floor-ms")
			b.ReportMetric(each(b, "pim-ssh status"), "mean-ms")
		})
	}
}
