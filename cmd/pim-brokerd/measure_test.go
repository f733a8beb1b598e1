package main

import (
	"cmp"
	"crypto/ed25519"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// round is how long each call took, sorted, and all together.
type round struct {
	took  []time.Duration
	whole time.Duration
}

func (r round) rate() float64             { return float64(len(r.took)) / r.whole.Seconds() }
func (r round) ms(percentile int) float64 { return r.took[len(r.took)*percentile/100].Seconds() * 1000 }

// timeRound has each client call do again and again.
func timeRound(b *testing.B, clients int, length time.Duration, do func(client int) error) round {
	took, errs, start := make([][]time.Duration, clients), make([]error, clients), time.Now()
	var all sync.WaitGroup
	for i := range clients {
		all.Go(func() {
			for begun := time.Now(); errs[i] == nil && begun.Sub(start) < length; begun = time.Now() {
				errs[i] = do(i)
				took[i] = append(took[i], time.Since(begun))
			}
		})
	}
	if all.Wait(); cmp.Or(errs...) != nil {
		b.Fatal(cmp.Or(errs...))
	}
	return round{whole: time.Since(start), took: slices.Sorted(slices.Values(slices.Concat(took...)))}
}

func signAndVerify(b *testing.B) (ms float64) {
	public, private, _ := ed25519.GenerateKey(nil)
	return timeRound(b, 1, 50*time.Millisecond, func(int) error {
		return ed25519.VerifyWithOptions(public, nil, ed25519.Sign(private, nil), &ed25519.Options{})
	}).ms(50)
}

func fdatasync(b *testing.B) (ms float64) {
	file, err := os.Create(b.TempDir() + "/page")
	if err != nil {
		b.Fatal(err)
	}
	defer file.Close()
	return timeRound(b, 1, 200*time.Millisecond, func(int) error {
		_, err := file.WriteAt(make([]byte, 4096), 0)
		return cmp.Or(err, syscall.Fdatasync(int(file.Fd())))
	}).ms(50)
}

// cpu returns the processor time of all brokers so far.
func (r *testCluster) cpu() (ms float64) {
	for _, b := range r.brokers {
		var used unix.Timespec
		r.must(unix.ClockGettime(int32(^b.cmd.Process.Pid<<3|2), &used)) // as clock_getcpuclockid(3)
		ms += float64(used.Nano()) / 1e6
	}
	return ms
}

// countFlushes has perf count the brokers' calls of fsync and fdatasync, until the result is called.
func (r *testCluster) countFlushes() func() float64 {
	var pids []string
	for _, b := range r.brokers {
		pids = append(pids, strconv.Itoa(b.cmd.Process.Pid))
	}
	cmd := exec.Command("perf", "stat", "-x,", "-e", "syscalls:sys_enter_fsync,syscalls:sys_enter_fdatasync",
		"-p", strings.Join(pids, ","), "--", "sh", "-c", "echo counting; cat")
	out := &processOutput{}
	cmd.Stdout, cmd.Stderr = out, out
	input, err := cmd.StdinPipe()
	r.must(cmp.Or(err, cmd.Start()))
	r.waitFor("perf", func() bool { return out.String() != "" })
	return func() (flushes float64) {
		if err := cmp.Or(input.Close(), cmd.Wait()); err != nil {
			r.t.Fatalf("perf: %v\n%s", err, out)
		}
		for line := range strings.Lines(out.String()) {
			count, _, _ := strings.Cut(line, ",")
			n, _ := strconv.ParseFloat(count, 64)
			flushes += n
		}
		return flushes
	}
}
