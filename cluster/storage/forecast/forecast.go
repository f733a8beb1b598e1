package forecast

import (
	"context"
	"encoding/json/v2"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/statement"
)

// File holds the disk usage samples in a broker's directory. Losing it only affects the forecast for a few hours.
const File = "disk-use.json"

const (
	sampleEvery statement.Seconds = 3600
	samplesKept statement.Seconds = 7*statement.Day + sampleEvery
)

// MostDays is the upper limit of a forecast, and the result for a disk whose usage is not growing.
const MostDays = 3650

// Forecast is a disk's free space and growth rate.
type Forecast struct {
	Free   uint64 // bytes
	PerDay uint64 // growth in bytes per day
}

// Days returns the number of whole days until the disk is full.
func (f Forecast) Days() int {
	if f.PerDay == 0 {
		return MostDays
	}
	return int(min(f.Free/f.PerDay, MostDays))
}

// sample is the disk usage at one time. It stores used rather than free bytes, so that enlarging the file system does
// not look like a drop in usage.
type sample struct {
	At   statement.Time `json:"at"`
	Used uint64         `json:"used"`
}

// Disk watches the file system of a directory. It is safe for concurrent use.
type Disk struct {
	dir string
	now func() statement.Time

	mu      sync.Mutex
	samples []sample // the oldest first
}

// Open reads the samples of earlier runs.
func Open(dir string, now func() statement.Time) *Disk {
	d := &Disk{dir: dir, now: now}
	if data, err := os.ReadFile(filepath.Join(dir, File)); err == nil && json.Unmarshal(data, &d.samples) != nil {
		d.samples = nil
	}
	return d
}

// Run takes a sample each hour until ctx ends.
func (d *Disk) Run(ctx context.Context, log *slog.Logger) {
	for {
		if err := d.takeSample(); err != nil {
			log.Warn("cannot save disk usage; the forecast of when the disk will be full may be wrong after a restart", "error", err)
		}
		if !backoff.Sleep(ctx, sampleEvery.Std()) {
			return
		}
	}
}

func (d *Disk) takeSample() error {
	now, _, err := d.look()
	if err != nil {
		return err
	}

	d.mu.Lock()
	d.samples = slices.DeleteFunc(d.samples, func(s sample) bool {
		return s.At > now.At || now.At.Sub(s.At) > samplesKept
	})
	// Skip the sample if there is a recent one, as there is after a restart.
	if len(d.samples) == 0 || now.At.Sub(d.samples[len(d.samples)-1].At) >= sampleEvery/2 {
		d.samples = append(d.samples, now)
	}
	data, err := json.Marshal(d.samples)
	d.mu.Unlock()
	if err != nil {
		return err
	}
	return atomicfile.WriteNoSync(filepath.Join(d.dir, File), data)
}

func (d *Disk) look() (now sample, free uint64, err error) {
	var at unix.Statfs_t
	err = unix.Statfs(d.dir, &at)
	return sample{d.now(), (at.Blocks - at.Bfree) * uint64(at.Bsize)}, at.Bavail * uint64(at.Bsize), err
}

// Forecast returns the current free space and growth rate. known is false until there is an hour of samples.
func (d *Disk) Forecast() (f Forecast, known bool) {
	now, free, err := d.look()
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil || len(d.samples) == 0 || now.At.Sub(d.samples[0].At) < sampleEvery {
		return Forecast{}, false
	}
	return Forecast{free, growth(d.samples, now)}, true
}

// growth estimates how fast disk usage grows, in bytes per day. It takes the greater of two figures. One is the growth
// during the last day, which shows a sudden surge quickly. The other is the mean over the days on which usage grew, so
// that dropping archived events does not hide the trend. Growth over less than a day is not extrapolated.
func growth(samples []sample, now sample) uint64 {
	var last, sum, days uint64
	for end := now; end.At > samples[0].At; {
		begin := samples[0]
		for _, s := range samples {
			if end.At.Sub(s.At) >= statement.Day {
				begin = s
			}
		}

		span := end.At.Sub(begin.At)
		if end.Used > begin.Used && (end == now || span >= statement.Day) {
			perDay := uint64(float64(end.Used-begin.Used) * float64(statement.Day) / float64(max(span, statement.Day)))
			sum += perDay
			days++
			if end == now {
				last = perDay
			}
		}
		end = begin
	}
	return max(last, sum/max(days, 1))
}
