//go:build root

package storage

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/hosttest/mounttest"
)

func TestFailedWritesAreReadFromMemoryAndSavedLater(t *testing.T) {
	s := startAgent(t, t.TempDir(), t.TempDir())
	var journal strings.Builder
	s.log = slog.New(slog.NewTextHandler(&journal, nil))
	repairWritten := occupy(t, s.Path("reports/1"))
	repairRemoved := occupy(t, s.Path("reports/2"))
	occupy(t, s.Path("reports/3"))
	must(t, s.Put([]byte("new"), "reports/1"), s.Put(nil, "other"))
	s.Discard("reports/2")
	s.keepUnsynced("reports/3", change{isRemoved: true})
	s.Sync(ReportDir)
	wantFile(t, s, "reports/1", "new")
	wantFile(t, s, "reports/2", "missing")
	wantList(t, s, ReportDir, "1")
	wantList(t, s, PolicyDir)

	repairWritten()
	s.Retry()
	if s.Failure() == nil || !s.IsSaved("reports/1") {
		t.Errorf("with one change saved: %v", s.Failure())
	}
	repairRemoved()
	must(t, os.RemoveAll(s.Path("reports/3")))
	s.Retry()
	must(t, s.Put(nil, "other"), s.Failure(), s.save("other", true)) // Retry and a writer may both save a change
	wantFile(t, openAgentDir(t, s.dir), "reports/1", "new")
	if log := journal.String(); strings.Count(log, "\n") != 2 || !strings.Contains(log, "cannot write") ||
		!strings.Contains(log, "can be written again") {
		t.Errorf("want one failure and one recovery:\n%s", log)
	}
}

func TestUnsavedFilesAreListedEvenIfDirectoryIsMissing(t *testing.T) {
	s := openAgentDir(t, t.TempDir())
	defer hang(t, &s.writes)()
	s.Keep(nil, "new/1")
	wantList(t, s, "new", "1")
	writeAgentFile(t, s, nil, "new")
	if _, err := s.List("new"); err == nil {
		t.Error("a directory that cannot be read was listed")
	}
}

func TestFileCreatedAndRemovedWhileDiskHangsIsNeverWritten(t *testing.T) {
	s := openAgentDir(t, t.TempDir())
	s.Keep(nil, "reports/saved")
	wantList(t, s, ReportDir, "saved")
	writeAgentFile(t, s, nil, "reports/foreign")
	resume := hang(t, &s.writes)
	s.unsaved.setBusy("reports/busy")
	for _, path := range []string{"reports/new", "reports/saved", "reports/busy"} {
		s.Keep(nil, path)
		s.Discard(path)
	}
	s.Discard("reports/foreign")
	s.Keep([]byte("first"), "reports/twice")
	s.Keep([]byte("second"), "reports/twice")
	if !s.IsSaved("reports/new") || s.IsSaved("reports/busy") {
		t.Errorf("the unsaved changes are %v", s.unsaved.below(""))
	}
	resume()
	s.Retry()
	wantList(t, openAgentDir(t, s.dir), ReportDir, "twice")
}

func TestRenameMovesTheNewestContent(t *testing.T) {
	for _, unsaved := range []string{"neither", "from", "to"} {
		s := openAgentDir(t, t.TempDir())
		s.Keep([]byte("from"), "reports/from")
		want := "from"
		if unsaved != "neither" {
			s.stage("reports/"+unsaved, change{data: []byte("newer " + unsaved)})
		}
		if unsaved == "from" {
			want = "newer from"
		}
		must(t, s.Rename(ReportDir, "from", "to"))
		wantFile(t, s, "reports/to", want)
		if err := s.Rename(ReportDir, "missing", "other"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("a missing file: %v", err)
		}
		wantList(t, s, ReportDir, "to")
	}
}

func TestRecordOfAnEndedGrantStaysOnDiskUntilItsReplacementIsSaved(t *testing.T) {
	s := startAgent(t, t.TempDir(), t.TempDir())
	path := TombstoneDir + "/" + machineID.String() + ".json"
	must(t, s.PutTombstone(machineID, Tombstone{}))
	repair := occupy(t, s.Path(ForgottenFile))
	must(t, s.Put(nil, ForgottenFile))
	refusal := s.Failure()
	s.Discard(path)
	if !openAgentDir(t, s.dir).Has(path) || s.Failure() != refusal {
		t.Errorf("it is gone, or the failure is now %v", s.Failure())
	}
	repair()
	s.Retry()
	if openAgentDir(t, s.dir).Has(path) {
		t.Error("it stays after that")
	}
}

func TestOldAgentStopsWritingAfterReenrolment(t *testing.T) {
	s := startAgent(t, t.TempDir(), t.TempDir())
	for _, isEnrolled := range []bool{false, true} {
		must(t, os.RemoveAll(s.Path(identityFile)))
		if isEnrolled {
			writeAgentFile(t, s, []byte("another key"), identityFile)
		}
		must(t, s.Put(nil, "file"))
		if s.IsSaved("file") || errors.Is(s.Failure(), ErrNewEnrolment) != isEnrolled {
			t.Errorf("enrolled again: %v; %v", isEnrolled, s.Failure())
		}
	}
}

func TestFailedSyncIsLoggedUnlessTheDiskIsKnownToFail(t *testing.T) {
	s := openAgentDir(t, t.TempDir())
	var journal strings.Builder
	s.log = slog.New(slog.NewTextHandler(&journal, nil))
	s.Sync("missing")
	resume := hang(t, &s.writes)
	s.Sync("missing")
	s.Keep(nil, "file")
	resume()
	s.Sync("missing")
	if strings.Count(journal.String(), "cannot sync") != 1 {
		t.Error(journal.String())
	}
}

func TestGrantEndsAreSavedOnFullDisk(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	d := brokertest.New(t, nil).Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	tombstone := TombstoneDir + "/" + d.Request.Hash().String() + ".json"
	start := func() (*AgentDir, mounttest.Disk) {
		disk := mounttest.NewDisk(t, 1)
		s := startAgent(t, disk.Dir+"/host", t.TempDir())
		must(t, s.PutDossier(d, nil))
		s.Reserve()
		return s, disk
	}

	s, disk := start()
	disk.Fill()
	must(t, s.Put([]byte("x"), "other"), s.PutTombstone(d.Request.Hash(), Tombstone{}))
	if s.IsSaved("other") || !s.IsSaved(tombstone) || !s.Has(dossierPath(d.Stem())) {
		t.Errorf("without space, the unsaved changes are %v", s.unsaved.below(""))
	}
	disk.Fill()
	s.SkipSequence(UnknownNumbers)
	if !s.IsSaved(sequenceFile) {
		t.Error("without space, the number of reports is not saved")
	}

	s, disk = start()
	disk.UseUpInodes()
	must(t, s.PutTombstone(d.Request.Hash(), Tombstone{}))
	if !s.IsSaved(tombstone) || s.Has(dossierPath(d.Stem())) {
		t.Errorf("without inodes, the unsaved changes are %v", s.unsaved.below(""))
	}

	s, disk = start()
	disk.MakeReadOnly()
	s.Discard("missing")
	must(t, s.Failure(), s.PutTombstone(d.Request.Hash(), Tombstone{}))
	if !s.Has(dossierPath(d.Stem())) {
		t.Error("a read-only disk costs the grant proof")
	}
}
