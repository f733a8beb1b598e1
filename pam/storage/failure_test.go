package storage

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestDiskCountsAsHungOnlyWhenAReadOrWriteTakesTooLong(t *testing.T) {
	for name, busy := range map[string]func(s *AgentDir, since time.Time){
		"write": func(s *AgentDir, since time.Time) { s.unsaved.busyFrom = since },
		"read": func(s *AgentDir, since time.Time) {
			s.reads.overdue = 1
			s.reads.since = since
		},
	} {
		s := startAgent(t, t.TempDir(), t.TempDir())
		if disk, err := s.Statfs(); err != nil || disk.Bsize == 0 || s.MayBeOutOfDate() {
			t.Errorf("a disk that works: %v, %v, out of date %v", disk, err, s.MayBeOutOfDate())
		}
		busy(s, time.Now().Add(time.Hour)) // however slow this machine is
		must(t, s.Failure())
		busy(s, time.Now().Add(-time.Hour))
		if _, err := s.Statfs(); !errors.Is(err, ErrHung) || !errors.Is(s.Failure(), ErrHung) || s.MayBeOutOfDate() {
			t.Errorf("a long %s: %v, %v, out of date %v", name, err, s.Failure(), s.MayBeOutOfDate())
		}
	}
}

func TestStatfsFailsOnMissingDirectory(t *testing.T) {
	s := openAgentDir(t, t.TempDir())
	must(t, os.RemoveAll(s.dir))
	if _, err := s.Statfs(); !errors.Is(err, unix.ENOENT) {
		t.Errorf("got %v", err)
	}
}

func TestPolicyCountsAsUnsavedUntilFailedWriteIsRetried(t *testing.T) {
	s := startAgent(t, t.TempDir(), t.TempDir())
	repair := occupy(t, s.Path(HistoryFiles[0]))
	must(t, s.Put(nil, HistoryFiles[0]))
	if s.IsPolicySaved() || !s.HasUnsaved() || !s.MayBeOutOfDate() {
		t.Errorf("saved %v, unsaved %v, out of date %v", s.IsPolicySaved(), s.HasUnsaved(), s.MayBeOutOfDate())
	}
	repair()
	s.Retry()
	if !s.IsPolicySaved() || s.HasUnsaved() {
		t.Errorf("after the repair: saved %v, unsaved %v", s.IsPolicySaved(), s.HasUnsaved())
	}
}

func TestFailingWritesDoNotHoldUpDeletionsOrRecordsOfEndedGrants(t *testing.T) {
	s := startAgent(t, t.TempDir(), t.TempDir())
	for i := range maxRefusals {
		path := fmt.Sprint("a", i)
		occupy(t, s.Path(path))
		s.stage(path, change{})
	}
	s.stage("removed", change{isRemoved: true})
	s.stage("written", change{})
	for i := range maxRefusals + 1 {
		s.stage(fmt.Sprint(TombstoneDir, "/", i), change{})
	}
	s.Retry()
	if !s.IsSaved("removed") || s.IsSaved("written") || len(s.unsaved.below(TombstoneDir)) > 0 {
		t.Errorf("the unsaved changes are %v", s.unsaved.below(""))
	}
}

func TestReservedDiskSpaceIsRestoredOnceEverythingIsSaved(t *testing.T) {
	s := startAgent(t, t.TempDir(), t.TempDir())
	must(t, os.RemoveAll(s.Path(reserveFile)))
	repair := occupy(t, s.Path("file"))
	must(t, s.Put(nil, "file"))
	s.needsReserve.Store(true)
	s.Retry()
	if s.ReservedBytes() > 0 {
		t.Error("the reserve came before a change")
	}
	repair()
	must(t, s.Put(nil, "file"))
	s.Retry()
	if s.ReservedBytes() == 0 {
		t.Error("there is no reserve")
	}
}

func TestErrorsAreClassifiedAsDiskFullOrResourceShortage(t *testing.T) {
	for err, want := range map[error][2]bool{unix.ENOSPC: {true}, unix.EDQUOT: {true}, unix.EIO: {},
		unix.EMFILE: {1: true}, unix.ENFILE: {1: true}, unix.ENOMEM: {1: true}} {
		if got := [2]bool{IsFull(err), IsShortage(err)}; got != want {
			t.Errorf("%v: full and shortage are %v", err, got)
		}
	}
}
