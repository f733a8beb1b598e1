package storage

import (
	"log/slog"
	"testing"
	"time"

	"pim-ssh/broker/statement"
)

func TestOnlyTheNewestSubmittedReportsAreKept(t *testing.T) {
	s, err := NewSpool(t.TempDir(), slog.New(slog.DiscardHandler), time.Now)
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
