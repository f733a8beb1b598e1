package killtest

import (
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
)

// StopHere sends SIGSTOP to the calling program, to mark the point from which AtEachSystemCall counts system calls.
//
// Both this call and the code under test must run on the main thread. To keep the main goroutine on that thread, call
// runtime.LockOSThread in an init function.
func StopHere() error {
	// Signal this thread only. The others are not traced, so if one of them took the signal, they would all stay stopped.
	return syscall.Tgkill(os.Getpid(), syscall.Gettid(), syscall.SIGSTOP)
}

// maxCalls is the number of system calls after which AtEachSystemCall gives up. Writing a file takes far fewer, so
// reaching the limit means that the counting has gone wrong.
const maxCalls = 400

// AtEachSystemCall runs this test binary again with env set. After the program calls StopHere, it lets n system call
// entries and exits pass, kills the program and calls look. It repeats that for n = 1, 2, … until a run finishes on its
// own, and returns how many runs were killed.
func AtEachSystemCall(t testing.TB, env string, look func(n int)) int {
	t.Helper()
	runtime.LockOSThread() // all ptrace calls must come from the same thread
	defer runtime.UnlockOSThread()
	for n := 1; n <= maxCalls; n++ {
		alive := killAt(t, env, n)
		look(n)
		if alive {
			return n - 1
		}
	}
	t.Fatalf("no end after %d system calls", maxCalls)
	return 0
}

func killAt(t testing.TB, env string, n int) (alive bool) {
	t.Helper()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), env, "GODEBUG=asyncpreemptoff=1")
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Ptrace: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	pid := cmd.Process.Pid
	if stop := wait(t, pid); stop != syscall.SIGTRAP { // a traced process stops with SIGTRAP after exec
		t.Fatalf("stopped by %v", stop)
	}
	resume := syscall.PtraceCont
	if err := syscall.PtraceSetOptions(pid, syscall.PTRACE_O_TRACESYSGOOD); err != nil {
		t.Fatal(err)
	}

	for left, signal := n, 0; left > 0; {
		if err := resume(pid, signal); err != nil {
			t.Fatal(err)
		}
		switch stop := wait(t, pid); stop {
		case ended:
			return true
		case syscall.SIGTRAP | 0x80:
			left = left - 1
			signal = 0
		case syscall.SIGSTOP:
			resume = syscall.PtraceSyscall
			signal = 0
		default:
			signal = int(stop)
		}
	}

	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	for wait(t, pid) != ended {
	}
	return false
}

// ended is what wait returns if the program has exited. It is not a real signal.
const ended syscall.Signal = -1

// wait waits until the program's main thread stops, and returns the signal that stopped it.
func wait(t testing.TB, pid int) syscall.Signal {
	t.Helper()
	var status syscall.WaitStatus
	for {
		_, err := syscall.Wait4(pid, &status, syscall.WALL, nil)
		switch {
		case err == syscall.EINTR:
		case err != nil:
			t.Fatal(err)
		case status.Stopped():
			return status.StopSignal()
		default:
			return ended
		}
	}
}
