package storage

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"testing"
	"time"

	"pim-ssh/broker/statement"
)

func TestOnlyTheNewestSubmittedReportsAreKept(t *testing.T) {
	s, err := NewAgentDir(t.TempDir(), slog.New(slog.DiscardHandler), time.Now)
	if err != nil {
		t.Fatal(err)
	}
	for index := range uint64(maxSubmitted + 2) {
		if err := s.PutSubmitted(LogPosition{Index: index}, statement.Proof{}); err != nil {
			t.Fatal(err)
		}
	}
	if all, err := s.ListSubmitted(); err != nil || len(all) != maxSubmitted || all[0].Index != 2 {
		t.Errorf("%v: %v", all, err)
	}
}

func TestSubmittedReportsAreReadBack(t *testing.T) {
	s := openAgentDir(t, t.TempDir())
	at := LogPosition{Epoch: 1, Index: 2}
	if _, err := s.ReadSubmitted(at); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("before it was saved: %v", err)
	}
	must(t, s.PutSubmitted(at, statement.Proof{Payload: []byte(`{"session":"s-1"}`), Signatures: [][]byte{{1}}}))
	writeAgentFile(t, s, nil, submittedDir, "1-2.json")
	if all, err := s.ListSubmitted(); err != nil || len(all) != 1 {
		t.Errorf("beside a stray file: %v, %v", all, err)
	}
	if report, err := s.ReadSubmitted(at); err != nil || report.Session != "s-1" {
		t.Errorf("%+v, %v", report, err)
	}
	must(t, os.RemoveAll(s.Path(submittedDir)), s.Put(nil, submittedDir))
	if s.PutSubmitted(at, statement.Proof{}) == nil {
		t.Error("a directory that cannot be listed is no error")
	}
}
