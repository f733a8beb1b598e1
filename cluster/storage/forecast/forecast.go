package forecast

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/go-json-experiment/json"
	"golang.org/x/sys/unix"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/backoff"
	"pim-ssh/broker/statement"
)

// File is where the samples are kept in a broker's directory. One that is lost costs only the forecast of some hours.
const File = "disk-use.json"

const (
	sampleEvery statement.Seconds = 3600
	samplesKept statement.Seconds = 7*statement.Day + sampleEvery
)

// MostDays is the forecast for a disk that does not fill, or takes longer.
const MostDays = 3650

// Forecast is a disk's room.
type Forecast struct {
	Free   uint64 // bytes
	PerDay uint64 // by how many bytes it fills
}

// Days returns how many whole days the room lasts.
func (f Forecast) Days() int {
	if f.PerDay == 0 {
		return MostDays
	}
	return int(min(f.Free/f.PerDay, MostDays))
}

// sample has what is used, not what is free: a file system that was made larger has not emptied.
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
	if len(d.samples) == 0 || now.At.Sub(d.samples[len(d.samples)-1].At) >= sampleEvery/2 { // not at each restart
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

// Forecast returns the room now. It is not known in a disk's first hour.
func (d *Disk) Forecast() (f Forecast, known bool) {
	now, free, err := d.look()
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil || len(d.samples) == 0 || now.At.Sub(d.samples[0].At) < sampleEvery {
		return Forecast{}, false
	}
	return Forecast{free, growth(d.samples, now)}, true
}

// growth returns the greater of the last day's growth and the mean of the days on which the use grew. So a sudden flood
// shows within the day, and the day on which a period was dropped hides nothing. Less than a day counts as a day.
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
			sum = sum + perDay
			days = days + 1
			if end == now {
				last = perDay
			}
		}
		end = begin
	}
	return max(last, sum/max(days, 1))
}
