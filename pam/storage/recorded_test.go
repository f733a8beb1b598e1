package storage

import (
	"log/slog"
	"testing"
	"time"

	"pim-ssh/broker/statement"
)

func TestOnlyTheNewestRecordedReportsAreKept(t *testing.T) {
	s, err := NewSpool(t.TempDir(), slog.New(slog.DiscardHandler), time.Now)
	if err != nil {
		t.Fatal(err)
	}
	for index := range uint64(maxRecorded + 2) {
		if err := s.PutRecorded(Recorded{Index: index}, statement.Proof{}); err != nil {
			t.Fatal(err)
		}
	}
	if all, err := s.ListRecorded(); err != nil || len(all) != maxRecorded || all[0].Index != 2 {
		t.Errorf("%v: %v", all, err)
	}
}
