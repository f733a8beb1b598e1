package storage

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/brokertest"
)

// It changes a limit of the whole process, so it must not run in parallel.
func TestFileIsNotTreatedAsDamagedWhenFileDescriptorsRunOut(t *testing.T) {
	s, err := NewAgentDir(t.TempDir(), slog.New(slog.DiscardHandler), time.Now)
	if err != nil {
		t.Fatal(err)
	}
	s.NextSequence(1)
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Max: limit.Max}); err != nil {
		t.Fatal(err)
	}
	last := s.LastSequence()
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if aside, _ := s.List(AsideDir); last != 1 || len(aside) > 0 {
		t.Errorf("the last number is %d, and %v were set aside", last, aside)
	}
}

// onWrite is a log writer that calls a function for each line.
type onWrite func()

func (f onWrite) Write(line []byte) (int, error) { f(); return len(line), nil }

// The files before and after the newest time are damaged, and their log lines start and end the shortage.
func TestThreat_LatestTimeSeenIsNotLostWhenFileDescriptorsRunOut(t *testing.T) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	defer unix.Setrlimit(unix.RLIMIT_NOFILE, &limit)
	limits := []unix.Rlimit{{Max: limit.Max}, limit}
	s := newEnrolled(t, brokertest.New(t, nil), onWrite(func() {
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limits[0]); err != nil {
			t.Error(err)
		}
		limits = limits[1:]
	}))
	newest := brokertest.Now()
	if err := errors.Join(os.Mkdir(s.Path(ContactFile), 0o700), s.PutTime(NewestTimeFile, newest),
		os.Mkdir(s.Path(CertainTimeFile), 0o700)); err != nil {
		t.Fatal(err)
	}
	if c, err := s.Load(); !errors.Is(err, unix.EMFILE) {
		t.Errorf("got the newest time %s and the error %v", c.NewestTime, err)
	}
	if c := loadAgentDir(t, s); c.NewestTime != newest {
		t.Errorf("after the shortage, the newest time is %s", c.NewestTime)
	}
}

func TestDescriptorShortageDoesNotInvalidateEarlierRequests(t *testing.T) {
	s := newEnrolled(t, brokertest.New(t, nil), io.Discard)
	var limit unix.Rlimit
	if err := errors.Join(s.PutForgotten(Forgotten{}), unix.Getrlimit(unix.RLIMIT_NOFILE, &limit),
		unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Max: limit.Max})); err != nil {
		t.Fatal(err)
	}
	forgotten := s.loadForgotten(brokertest.Now())
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if forgotten.Anybody.Until != 0 {
		t.Errorf("the file counts as damaged, and is replaced with %+v", forgotten)
	}
}
