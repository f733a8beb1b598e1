//go:build lab

package lab

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
)

// ourUsage prints the microseconds of processor time in system.slice, less those of units that are not ours. So it has
// the programs that the agent starts, also in units that have ended.
const ourUsage = `cd /sys/fs/cgroup/system.slice
awk 'FNR == 1 { if (FILENAME == "cpu.stat") n += $2; else if (FILENAME !~ /^pim-/) n -= $2 } END { printf "%.0f", n }' cpu.stat */cpu.stat`

// BenchmarkIdleHost measures a host that enforces, follows a broker and has no grant. Five minutes have one round of
// doctor's checks; the median minute has none.
func BenchmarkIdleHost(b *testing.B) {
	s := labtest.Up(b, "--hosts", "1")
	number := func(script string) float64 {
		n, err := strconv.ParseFloat(strings.TrimSpace(s.Exec(b, "db1", "sh", "-c", script).Want(b, 0).Out), 64)
		if err != nil {
			b.Fatal(err)
		}
		return n
	}
	const checks = "journalctl -q -o cat _PID=1 | grep -c 'Starting pim-hostd-' || true"
	labtest.WaitFor(b, "the end of the checks after the setup", 5*timeout, func() bool {
		before := number(checks)
		<-time.After(35 * time.Second) // a check may follow a change after 30 s
		return number(checks) == before
	})
	var minutes [5]float64
	var sum float64
	for b.Loop() {
		first := number(ourUsage)
		last := first
		for i := range minutes {
			<-time.After(time.Minute)
			now := number(ourUsage)
			minutes[i], last = (now-last)/1000, now
		}
		sum = (last - first) / 1000
	}
	slices.Sort(minutes[:])
	b.ReportMetric(sum/5, "cpu-ms/min")
	b.ReportMetric(minutes[2], "quiet-cpu-ms/min")
}
