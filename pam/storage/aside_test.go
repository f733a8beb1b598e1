package storage

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"pim-ssh/broker/statement"
)

func TestFilesThatWereSetAsideExpire(t *testing.T) {
	now := time.Now()
	s, err := NewAgentDir(t.TempDir(), slog.New(slog.DiscardHandler), func() time.Time { return now })
	if err = errors.Join(err, s.PutNumber(ContactFile, 1)); err != nil {
		t.Fatal(err)
	}
	s.SetAside(errors.New("damaged"), ContactFile)
	for extra, want := range []int{1, 0} {
		dropErr := s.DropOldAside(statement.TimeOf(now).Add(asideRetention + statement.Seconds(extra)))
		if names, err := s.List(AsideDir); len(names) != want || errors.Join(err, dropErr) != nil {
			t.Errorf("%v, want %d files: %v %v", names, want, err, dropErr)
		}
	}
}
