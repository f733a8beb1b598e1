//go:build root

package report

import (
	"strconv"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

// The state directory's directory can hold files of any name.
func FuzzReportFileName(f *testing.F) {
	for _, seed := range []string{"0000000000000007-urgent-end.json", "0000000000000008-kept-batch12.json", "7", "-batch"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, name string) {
		read := file(name)
		slots := read.slots()
		if read.number() == 0 {
			return
		}
		if moved := read.numbered(7); moved.number() != 7 || moved.slots() != slots || moved.isPlaceholder() != read.isPlaceholder() {
			t.Errorf("%q has become %q", read, moved)
		}
	})
}

// The same text stands for the file that counts break-glass sessions, and for the number in an acknowledged report.
func FuzzBreakGlassCounter(f *testing.F) {
	for _, seed := range []string{"7\n", "007", "", "-1", "9223372036854775808"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		reports := trackedReports{1: {what: statement.HostEntered, session: "e-" + text, delivery: acknowledged}}
		for _, n := range []uint64{counter([]byte(text)), reports.lastAcknowledged()} {
			if n != 0 && strconv.FormatUint(n, 10) != strings.TrimLeft(strings.TrimSpace(text), "0") {
				t.Errorf("%q is read as %d", text, n)
			}
		}
	})
}
