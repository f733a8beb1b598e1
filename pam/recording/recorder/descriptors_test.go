//go:build root

package recorder

import (
	"bytes"
	"io"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/hosttest/mounttest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestWritingToANonblockingPipeWaitsUntilEverythingIsWritten(t *testing.T) {
	p, err := newPipe()
	must(t, err)
	defer release(p.write)
	must(t, unix.SetNonblock(p.write, true))
	want := bytes.Repeat([]byte("0123456789"), 100_000)
	got := make(chan []byte)
	go func() {
		reader := os.NewFile(uintptr(p.read), "pipe")
		data, _ := io.ReadAll(io.LimitReader(reader, int64(len(want))))
		reader.Close()
		got <- data
	}()
	must(t, writeAll(p.write, want))
	if !bytes.Equal(<-got, want) {
		t.Error("other bytes arrived")
	}
	if err := writeAll(p.write, want); err != unix.EPIPE {
		t.Errorf("without a reader: %v", err)
	}
	must(t, writeAll(none, nil))
	if !isTransient(unix.EINTR) {
		t.Error("a signal would end a stream")
	}
}

func TestCreatingPipesFailsWithAnErrorIfFileDescriptorsRunOut(t *testing.T) {
	var limit unix.Rlimit
	must(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &limit))
	must(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Max: limit.Max}))
	_, errPipe := newPipe()
	_, errLatch := newLatch()
	_, errSignaller := newSignaller(os.Getpid())
	_, errProcess := readProcess(os.Getpid())
	must(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &limit))
	if errPipe == nil || errLatch == nil || errSignaller == nil || errProcess == nil {
		t.Errorf("%v; %v; %v; %v", errPipe, errLatch, errSignaller, errProcess)
	}
}

func TestStdinAndStdoutStayValidDescriptorsAfterTheRecorderReleasesThem(t *testing.T) {
	if !mounttest.InNamespace(t) { // for a process of its own
		return
	}
	other, err := openNull()
	must(t, err)
	release(stdin, stdout, other, none)
	for fd, want := range map[int]error{stdin: nil, stdout: nil, other: unix.EBADF} {
		if _, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err != want {
			t.Errorf("descriptor %d: %v, want %v", fd, err, want)
		}
	}
}
