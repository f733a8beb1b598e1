//go:build root

package pids

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"
)

func machine(t *testing.T, files map[string]string) string {
	root := t.TempDir()
	for name, text := range files {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestPIDHeadroomComesFromTightestLimit(t *testing.T) {
	for want, files := range map[Headroom]map[string]string{
		{7, "/proc/sys/kernel/pid_max"}: {"proc/loadavg": "0.1 0.1 0.1 2/993 77", "proc/sys/kernel/pid_max": "1000",
			"proc/sys/kernel/threads-max": "5000"},
		{3, "/sys/fs/cgroup/a/pids.max"}: {"proc/self/cgroup": "0::/a/b", "sys/fs/cgroup/a/b/pids.max": "max",
			"sys/fs/cgroup/a/pids.max": "10", "sys/fs/cgroup/a/pids.current": "7"},
		{0, "/sys/fs/cgroup/pids/pids.max"}: {"proc/self/cgroup": "8:pids:/a\n0::/a", "sys/fs/cgroup/pids/pids.max": "10",
			"sys/fs/cgroup/pids/pids.current": "12"},
	} {
		if got := read(machine(t, files)); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add("0::/a/../..\n8:pids:x", "0 0 0 1/5 9", "3")
	f.Fuzz(func(t *testing.T, cgroup, load, limit string) {
		files := map[string]string{"proc/self/cgroup": cgroup, "proc/loadavg": load, "proc/sys/kernel/pid_max": limit}
		if got := read(machine(t, files)); got.Free < 0 {
			t.Errorf("%+v", got)
		}
	})
}

// The test runs itself in a cgroup of its own, which then allows no further thread.
func TestAProgramWithReservedThreadsSurvivesWithoutFreePIDs(t *testing.T) {
	if group := os.Getenv("PIDS_CGROUP"); group != "" {
		runtime.GOMAXPROCS(2)
		write := func(file, text string) {
			if err := os.WriteFile(filepath.Join(group, file), []byte(text), 0); err != nil {
				t.Fatal(err)
			}
		}
		write("cgroup.procs", strconv.Itoa(os.Getpid()))
		ReserveThreads(32)
		if new(Probe).IsExhausted() {
			t.Error("exhausted without a limit")
		}
		write("pids.max", "1")
		var calls sync.WaitGroup
		for range 20 {
			calls.Go(func() { _ = syscall.Nanosleep(&syscall.Timespec{Nsec: 3e8}, nil) }) // each holds a thread
		}
		calls.Wait()
		if got := Read(); got.Free != 0 || !new(Probe).IsExhausted() {
			t.Errorf("%+v", got)
		}
		return
	}
	top := "/sys/fs/cgroup/pids"
	if _, err := os.Stat(top); err != nil {
		top = filepath.Dir(top)
	}
	group, err := os.MkdirTemp(top, "pim-test-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.Remove(group)
	self := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	self.Env = append(os.Environ(), "PIDS_CGROUP="+group)
	if out, err := self.CombinedOutput(); err != nil {
		t.Errorf("%v: %.300s", err, out)
	}
}
