//go:build root

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/recording/protocol"
)

// shared is a directory that all tests share. Its pim-record is this test binary, which runs main when started under
// that name.
var shared string

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "pim-record" {
		main()
	}
	self, err := os.Executable()
	if err == nil {
		shared, err = os.MkdirTemp("", "record")
	}
	if err == nil {
		err = os.Symlink(self, filepath.Join(shared, "pim-record"))
	}
	if err == nil {
		err = os.Chmod(shared, 0o755)
	}
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	code := m.Run()
	os.RemoveAll(shared)
	os.Exit(code)
}

const limit = time.Minute // a generous timeout, because the machine may be busy

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// screen collects output. It is safe to read while it is being written.
type screen struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *screen) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *screen) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

func (s *screen) expect(t *testing.T, words string) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Logf("the screen has %q", s)
		}
	}()
	wait.For(t, words, func() bool { return strings.Contains(s.String(), words) })
}

// receivedRecording is a recording that the test's socket has received.
type receivedRecording struct {
	id     statement.RecordingID
	begin  recording.Begin
	events []recording.Event
}

func (r receivedRecording) text(kind recording.Kind) string {
	var all strings.Builder
	for _, e := range r.events {
		if e.Kind == kind {
			all.Write(e.Data)
		}
	}
	return all.String()
}

func (r receivedRecording) want(t *testing.T, kind recording.Kind, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if got := r.text(kind); !strings.Contains(got, part) {
			t.Errorf("the events %q lack %q: %.2000q", kind, part, got)
		}
	}
}

func (r receivedRecording) wantNowhere(t *testing.T, secret string) {
	t.Helper()
	for _, kind := range []recording.Kind{recording.KindInput, recording.KindOutput, recording.KindError, recording.KindNote} {
		if strings.Contains(r.text(kind), secret) {
			t.Errorf("the events %q have %q", kind, secret)
		}
	}
}

// workDir is a test's working directory, with a socket that receives recordings as the agent would.
type workDir struct {
	dir, socket string
	unrecorded  atomic.Bool // a login has reported that it runs without a recorder

	mu         sync.Mutex
	recordings []*receivedRecording
	receivers  []*protocol.Receiver
	refusal    string
}

func newWorkDir(t *testing.T) *workDir {
	t.Parallel()
	dir, err := os.MkdirTemp(shared, "")
	check(t, err)
	check(t, os.Chmod(dir, 0o777))
	d := &workDir{dir: dir, socket: filepath.Join(dir, "record.sock")}
	listener, err := net.Listen("unix", d.socket)
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	check(t, os.Chmod(d.socket, 0o666))
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go d.receive(conn)
		}
	}()
	return d
}

func (d *workDir) receive(conn net.Conn) {
	defer conn.Close()
	r, err := protocol.Receive(conn)
	if errors.Is(err, protocol.ErrUnrecorded) {
		d.unrecorded.Store(true)
	}
	if err != nil {
		return
	}
	d.mu.Lock()
	refusal := d.refusal
	kept := &receivedRecording{id: r.Hello.ID, begin: r.Hello.Begin}
	if refusal == "" {
		d.recordings = append(d.recordings, kept)
		d.receivers = append(d.receivers, r)
	}
	d.mu.Unlock()
	if refusal != "" {
		_ = r.Stop(refusal)
		return
	}
	_ = r.Accept(0)
	for e, err := r.Next(); err == nil; e, err = r.Next() {
		d.mu.Lock()
		kept.events = append(kept.events, e)
		have := len(kept.events)
		d.mu.Unlock()
		_ = r.Ack(uint64(have))
	}
}

// stop tells all recorders to stop, and refuses later recordings, with the given reason.
func (d *workDir) stop(why string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.refusal = why
	for _, r := range d.receivers {
		_ = r.Stop(why)
	}
}

// newest returns a copy of the latest recording so far.
func (d *workDir) newest() receivedRecording {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.recordings) == 0 {
		return receivedRecording{}
	}
	r := *d.recordings[len(d.recordings)-1]
	r.events = slices.Clone(r.events)
	return r
}

// ended waits until the latest recording has its End event, and returns it.
func (d *workDir) ended(t *testing.T) receivedRecording {
	t.Helper()
	wait.For(t, "the end of the recording", func() bool { return d.newest().text(recording.KindEnd) != "" })
	return d.newest()
}

func (d *workDir) path(name string) string { return filepath.Join(d.dir, name) }

func (d *workDir) put(t *testing.T, name, content string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(d.path(name)), 0o755))
	check(t, os.WriteFile(d.path(name), []byte(content), 0o644))
}

func (d *workDir) get(name string) string {
	content, _ := os.ReadFile(d.path(name))
	return string(content)
}

// command returns a command that runs in the working directory. It is killed when the test ends.
func (d *workDir) command(t *testing.T, argv ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir = d.dir
	cmd.WaitDelay = limit
	return cmd
}

// wantOutput runs a command, and checks that it succeeds and prints exactly want.
func wantOutput(t *testing.T, cmd *exec.Cmd, want string) {
	t.Helper()
	if got, err := cmd.CombinedOutput(); err != nil || string(got) != want {
		t.Fatalf("%s: %v; got %.2000q, want %.2000q", cmd.Args[len(cmd.Args)-1], err, got, want)
	}
}

// wantGone waits until the process whose pid is in that file has exited.
func (d *workDir) wantGone(t *testing.T, pidFile string) {
	t.Helper()
	wait.For(t, "the end of the process in "+pidFile, func() bool {
		pid := strings.TrimSpace(d.get(pidFile))
		stat, err := os.ReadFile("/proc/" + pid + "/stat")
		return pid != "" && (err != nil || strings.Contains(string(stat), ") Z "))
	})
}
