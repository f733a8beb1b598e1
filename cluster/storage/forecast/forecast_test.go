package forecast

import (
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/broker/statement"
)

// hourly returns hourly samples of disk usage, and the sample that follows them. Each argument is one day's change in
// bytes, which is spread evenly over the day.
func hourly(days ...int) (samples []sample, now sample) {
	now = sample{At: 1_800_000_000, Used: 1 << 30}
	for _, change := range days {
		for range 24 {
			samples = append(samples, now)
			now = sample{now.At.Add(sampleEvery), uint64(int(now.Used) + change/24)}
		}
	}
	return samples, now
}

func TestDiskGrowthEstimateIsNotLoweredByArchivingOrQuietDays(t *testing.T) {
	for name, c := range map[string]struct {
		days []int
		want uint64
	}{
		"steady":                   {[]int{2400, 2400, 2400}, 2400},
		"a flood today":            {[]int{24, 24, 24, 24, 24, 24, 24000}, 24000},
		"a period was dropped":     {[]int{2400, 2400, -72000}, 2400},
		"a weekend":                {[]int{2400, 2400, 2400, 2400, 2400, 0, 0}, 2400},
		"a day is dropped per day": {[]int{0, 0, 0}, 0},
	} {
		if got := growth(hourly(c.days...)); got != c.want {
			t.Errorf("%s: %d a day, want %d", name, got, c.want)
		}
	}
	samples, now := hourly(2400, 2400, 2400)
	if got := growth(samples[:1], now); got != 2400 {
		t.Errorf("after three days without a sample: %d a day", got)
	}
	if got := growth(samples[:2], samples[2]); got != 200 {
		t.Errorf("after two hours: %d a day, want what has come so far", got)
	}
}

func TestDiskUsageSamplesSurviveRestartAndClockJump(t *testing.T) {
	dir := t.TempDir()
	now := statement.Time(1_800_000_000)
	if err := os.WriteFile(filepath.Join(dir, File), []byte(`[{"at":"2027-01-01T00:00:00Z","used":1},`), 0o600); err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		later statement.Seconds
		known bool
	}{{0, false}, {3599, false}, {1, true}, {400 * statement.Day, false}, {-400 * statement.Day, false}, {3600, true}} {
		now = now.Add(step.later)
		disk := Open(dir, func() statement.Time { return now })
		if err := disk.takeSample(); err != nil {
			t.Fatal(err)
		}
		if f, known := disk.Forecast(); known != step.known || (known && f.Free == 0) {
			t.Errorf("start %d: %+v, known: %v", i, f, known)
		}
	}
}
