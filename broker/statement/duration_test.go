package statement_test

import (
	"testing"

	"pim-ssh/broker/statement"
)

func TestDurationsCanBeFormattedInMixedUnitsOrInOneUnit(t *testing.T) {
	for d, want := range map[statement.Seconds][2]string{
		0: {"0s", "0s"}, 45: {"45s", "45s"}, 90: {"1m30s", "90s"}, 5400: {"1h30m", "90m"}, 36 * 3600: {"1d12h", "36h"},
		90 * statement.Day: {"90d", "90d"}, statement.Day + 1: {"1d1s", "86401s"},
	} {
		if got := [2]string{d.Text(), d.TextInOneUnit()}; got != want {
			t.Errorf("%d s: got %q, want %q", d, got, want)
		}
	}
}

func TestParseDurationRejectsInvalidInput(t *testing.T) {
	for _, written := range []string{"", "1", "h", "-1h", "1.5h", "30m1h", "1h1h", "1H", " 1h", "1h\n", "12345678s", "1w"} {
		if d, ok := statement.ParseDuration(written); ok {
			t.Errorf("%q is read as %d s", written, d)
		}
	}
}

func FuzzParseDuration(f *testing.F) {
	for _, written := range []string{"45s", "90m", "1h30m", "366d", "1d2h3m4s"} {
		f.Add(written)
	}
	f.Fuzz(func(t *testing.T, written string) {
		d, ok := statement.ParseDuration(written)
		if !ok || d == 0 || d > 100*statement.Day {
			return
		}
		again, _ := statement.ParseDuration(d.Text())
		inOneUnit, _ := statement.ParseDuration(d.TextInOneUnit())
		if again != d || inOneUnit != d {
			t.Errorf("%q is %d s, and after writing it %d s and %d s", written, d, again, inOneUnit)
		}
	})
}
