package storage

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func FuzzReadCopies(f *testing.F) {
	f.Add("reports+0000000000000001.json", []byte("w{}"))
	f.Add("..+identity", []byte("r"))
	f.Add("sequence", []byte(""))
	f.Fuzz(func(t *testing.T, name string, data []byte) {
		dir := t.TempDir()
		if filepath.Base(name) != name || os.WriteFile(filepath.Join(dir, copyPrefix+name), data, 0o600) != nil {
			return
		}
		changes, err := readCopies(dir)
		if (err == nil) != (len(changes) == 1) {
			t.Errorf("%d changes: %v", len(changes), err)
		}
		for path := range changes {
			if !filepath.IsLocal(path) {
				t.Errorf("%q is outside the state directory", path)
			}
		}
	})
}

// startAgent opens the state directory and takes it over, as an agent does when it starts.
func startAgent(t *testing.T, dir, runDir string) *AgentDir {
	t.Helper()
	s := openAgentDir(t, dir)
	if !s.Has(identityFile) {
		must(t, s.Put([]byte("key"), identityFile))
	}
	must(t, s.TakeOver(runDir))
	return s
}

func TestAgentCannotUseAStateDirectoryWithoutAReadableHostKey(t *testing.T) {
	s := openAgentDir(t, t.TempDir())
	if err := s.TakeOver(t.TempDir()); !errors.Is(err, ErrNotEnrolled) {
		t.Errorf("without an enrolment: %v", err)
	}
	repair := occupy(t, s.Path(identityFile))
	unreadable := s.TakeOver(t.TempDir())
	repair()
	must(t, s.Put(nil, EnrolmentFile))
	for _, err := range []error{unreadable, s.TakeOver(t.TempDir())} {
		if err == nil || errors.Is(err, ErrNotEnrolled) {
			t.Errorf("with a damaged identity: %v", err)
		}
	}
}

func TestRestartedAgentRecoversUnsavedChanges(t *testing.T) {
	dir := t.TempDir()
	runDir := t.TempDir()
	s := startAgent(t, dir, runDir)
	must(t, s.Put([]byte("old"), "removed"), s.Put([]byte("old"), "saved"), s.TakeOver(t.TempDir()))
	writeAgentFile(t, s, []byte("by another program"), "saved")
	defer hang(t, &s.writes)()
	must(t, s.Put([]byte("end"), "tombstones/1"))
	s.Discard("removed")

	next := startAgent(t, dir, runDir)
	wantFile(t, next, "tombstones/1", "end")
	wantFile(t, next, "removed", "missing")
	wantFile(t, next, "saved", "by another program")
	if next.MayBeOutOfDate() {
		t.Error("it waits for a broker although nothing is lost")
	}
}

func TestRestartedAgentDetectsPossiblyLostChange(t *testing.T) {
	for name, lose := range map[string]func(s *AgentDir){
		"a copy could not be written": func(s *AgentDir) {
			must(t, s.Put([]byte("old"), "file"))
			occupy(t, filepath.Join(s.unsaved.copyDir, ".tmp-file+file~"))
			must(t, s.Put([]byte("new"), "file"), s.Put(nil, "other"))
		},
		"a copy is empty":      func(s *AgentDir) { must(t, os.WriteFile(s.unsaved.copyOf("file"), nil, 0o600)) },
		"a copy is of no kind": func(s *AgentDir) { must(t, os.WriteFile(s.unsaved.copyOf("file"), []byte("?"), 0o600)) },
	} {
		dir := t.TempDir()
		runDir := t.TempDir()
		s := startAgent(t, dir, runDir)
		defer hang(t, &s.writes)()
		lose(s)
		for range 2 { // until an agent has left a gap in the numbers of its reports
			s = startAgent(t, dir, runDir)
			if !s.MayBeOutOfDate() || s.Has("file") {
				t.Errorf("%s: out of date %v, the file exists %v", name, s.MayBeOutOfDate(), s.Has("file"))
			}
		}
		must(t, s.BeginReports(runDir))
		if startAgent(t, dir, runDir).MayBeOutOfDate() {
			t.Errorf("%s: it is still out of date after the gap", name)
		}
	}
}

func TestPowerCutLeavesGapInReportSequence(t *testing.T) {
	dir := t.TempDir()
	for _, want := range []uint64{0, UnknownNumbers} {
		runDir := t.TempDir()
		s := startAgent(t, dir, runDir)
		must(t, s.BeginReports(runDir))
		if s.LastSequence() != want {
			t.Errorf("the last number is %d, want %d", s.LastSequence(), want)
		}
	}
}
