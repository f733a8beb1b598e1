package storage

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
)

// hang makes a Waiter overdue, by giving it a call that blocks until resume is called.
func hang(t *testing.T, w *Waiter) (resume func()) {
	t.Helper()
	release := make(chan struct{})
	w.Patience = time.Nanosecond
	if err := w.Do(func() error { <-release; return nil }); !errors.Is(err, ErrHung) || !w.isOverdue() {
		t.Fatalf("a call that hangs: %v", err)
	}
	w.Patience = time.Minute
	return func() {
		for close(release); w.isOverdue(); {
			runtime.Gosched()
		}
	}
}

func TestNoDiskOperationStartsWhileAnEarlierOneHangs(t *testing.T) {
	var w Waiter
	resume := hang(t, &w)
	if err := w.Do(func() error { return io.EOF }); !errors.Is(err, ErrHung) || w.overdueFor() > time.Hour {
		t.Errorf("while a call hangs: %v, overdue for %v", err, w.overdueFor())
	}
	resume()
	if err := w.Do(func() error { return io.EOF }); err != io.EOF {
		t.Errorf("after it has returned: %v", err)
	}
}

// wantFile checks the results of Read and Has for a file. want is its content, "missing", or "unknown" for any other error.
func wantFile(t *testing.T, s *AgentDir, path, want string) {
	t.Helper()
	data, err := s.Read(path)
	got := string(data)
	if errors.Is(err, fs.ErrNotExist) {
		got = "missing"
	} else if err != nil {
		got = "unknown"
	}
	if got != want || s.Has(path) != (err == nil) {
		t.Errorf("%s is %.20q (%v) and exists: %v; want %.20q", path, got, err, s.Has(path), want)
	}
}

func wantList(t *testing.T, s *AgentDir, dir string, want ...string) {
	t.Helper()
	if got, err := s.List(dir); err != nil || !slices.Equal(got, want) {
		t.Errorf("%s has %q, %v; want %q", dir, got, err, want)
	}
}

func TestReadsFromHungDiskReturnLastKnownContent(t *testing.T) {
	s := openAgentDir(t, t.TempDir())
	must(t, s.Put([]byte("a"), "read"), s.Put([]byte("b"), "unread"), s.Put([]byte("c"), "reports/unread"))
	occupy(t, s.Path("unreadable"))
	wantFile(t, s, "read", "a")
	wantFile(t, s, "absent", "missing")
	_, _ = s.Read("unreadable")
	wantList(t, s, ReportDir, "unread")
	wantList(t, s, forkDir)
	must(t, s.Put(nil, "file"))
	_, _ = s.List("file")
	_, _ = s.List("nothing")
	for _, path := range []string{"written", "removed", "reports/1", "reports/2", "fork/1", "recorded/1", "recorded/2",
		"dossiers/1"} {
		s.Keep([]byte(path), path)
	}
	s.Discard("removed")
	s.Discard("reports/2")
	s.Discard("recorded/2")

	resume := hang(t, &s.reads)
	defer resume()
	wantFile(t, s, "dossiers/1", "dossiers/1") // an agent that is starting waits for the disk
	s.LimitReads()
	for path, want := range map[string]string{
		"read": "a", "absent": "missing", "unread": "unknown", "unreadable": "unknown",
		"written": "written", "removed": "missing", "fork/1": "fork/1", "recorded/1": "recorded/1",
		"reports/1": "reports/1", "reports/2": "missing", "reports/3": "missing", "reports/unread": "unknown",
		"dossiers/1": "unknown", "recorded/2": "unknown", // these would fill the memory
	} {
		wantFile(t, s, path, want)
	}
	wantList(t, s, ReportDir, "1", "unread")
	wantList(t, s, "nothing")
	for _, dir := range []string{TombstoneDir, "file"} {
		if _, err := s.List(dir); !errors.Is(err, ErrHung) {
			t.Errorf("%s was never listed: %v", dir, err)
		}
	}
}

func TestInMemoryReportCacheIsBounded(t *testing.T) {
	s := openAgentDir(t, t.TempDir())
	large := make([]byte, maxKnown)
	for range 2 {
		s.Keep([]byte("other"), ContactFile)
		s.Keep(large, "reports/1")
	}
	s.Keep([]byte("x"), "reports/2")
	s.LimitReads()
	defer hang(t, &s.reads)()
	wantFile(t, s, "reports/1", string(large))
	wantFile(t, s, "reports/2", "unknown")
}

func TestSlowReadDoesNotReplaceALaterWrite(t *testing.T) {
	s := openAgentDir(t, t.TempDir())
	wantList(t, s, ReportDir)
	before := s.known.version()
	s.Keep([]byte("new"), "reports/1")
	s.known.noteRead(before, "reports/1", change{data: []byte("old")})
	s.known.noteListed(before, ReportDir, nil)
	s.LimitReads()
	defer hang(t, &s.reads)()
	wantFile(t, s, "reports/1", "new")
}

func TestLoadingStateFailsIfAHungDiskKeepsAFileFromBeingRead(t *testing.T) {
	s := newEnrolled(t, brokertest.New(t, nil), io.Discard)
	must(t, s.Put(nil, TombstoneDir, machineID.String()+".json"))
	loadAgentDir(t, s)
	s.LimitReads()
	defer hang(t, &s.reads)()
	if _, err := s.Load(); !errors.Is(err, ErrHung) {
		t.Error(err)
	}
}

func TestOnlyRegularFilesOfLimitedSizeAreRead(t *testing.T) {
	s := openAgentDir(t, t.TempDir())
	must(t, s.Put(nil, "largest"), os.Truncate(s.Path("largest"), maxFile), os.Symlink("largest", s.Path("link")),
		s.Put(nil, "larger"), os.Truncate(s.Path("larger"), maxFile+1))
	for name, want := range map[string]bool{"largest": true, "larger": false, "link": false} {
		if _, err := s.Read(name); (err == nil) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
