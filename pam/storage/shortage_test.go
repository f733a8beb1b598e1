package storage

import (
	"log/slog"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// It changes a limit of the whole process, so it must not run in parallel.
func TestAFileIsNotDamagedBecauseFileDescriptorsRanOut(t *testing.T) {
	s, err := NewSpool(t.TempDir(), slog.New(slog.DiscardHandler), time.Now)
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
