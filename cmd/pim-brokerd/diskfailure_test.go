package main

import (
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// failSyncsOnSignal simulates a failing disk in the real broker. After SIGUSR1, it installs a seccomp filter on all
// threads of this process, which makes every fsync and fdatasync fail with EIO.
func failSyncsOnSignal() {
	told := make(chan os.Signal, 1)
	signal.Notify(told, unix.SIGUSR1)
	<-told
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: 0}, // load the system call's number
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FDATASYNC, Jt: 2},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FSYNC, Jt: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EIO)},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		panic(err)
	}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC,
		uintptr(unsafe.Pointer(&program))); errno != 0 {
		panic(errno)
	}
	fmt.Fprintln(os.Stderr, "syncs fail from now on")
}

// TestBrokerExitsAtOnceWhenDiskFails fails the leader's syncs under it: it ends by itself, says why and what to type,
// tries none a second time, and the disk is not used again. The other two go on.
func TestBrokerExitsAtOnceWhenDiskFails(t *testing.T) {
	r := newTestCluster(t)
	for range 5 {
		_, err := r.submit(r.as("alice"), r.newRequest("alice"))
		r.must(err)
	}
	leader := r.leader()
	b := r.brokers[leader]
	r.signal(leader, unix.SIGUSR1)
	r.waitForLog(leader, "syncs fail from now on")
	start := time.Now()
	answer, err := r.submit(r.as("alice"), r.newRequest("alice"))
	r.must(err)
	t.Logf("the next write was acknowledged after %s", time.Since(start).Round(time.Millisecond))
	ended := make(chan error, 1)
	go func() { ended <- b.cmd.Wait() }()
	select {
	case err = <-ended:
	case <-time.After(time.Minute):
		t.Fatal("it goes on")
	}
	if code := b.cmd.ProcessState.ExitCode(); err == nil || code <= 0 {
		t.Errorf("it ended with %d, %v", code, err)
	}
	// Either raft's log or the history file can be the first to sync, and only the second adds its path.
	cause := regexp.MustCompile("the disk failed: .*input/output error")
	if said := b.output.String(); !cause.MatchString(said) {
		t.Errorf("it says\n%s", said)
	}
	again := brokerd(t.Context(), "run", "--config", b.config)
	out, err := again.CombinedOutput()
	if err == nil || !cause.Match(out) || !strings.Contains(string(out), "run pim-brokerd quarantine") {
		t.Errorf("the next start ends with %v and says\n%s", err, out)
	}
	if err := r.shows(r.as("alice"), answer); err != nil {
		t.Error(err)
	}
	b.cmd = nil
}
