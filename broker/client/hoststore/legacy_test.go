package hoststore

import (
	"os"
	"testing"
)

func TestSyncPositionSavedByOlderReleaseIsDiscarded(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../testdata/0.4.0")); err != nil {
		t.Fatal(err)
	}
	s := Open(dir, nil)
	defer s.Close()
	if got := s.State().Progress; got != (Progress{IsLarge: true}) {
		t.Errorf("it goes on from %+v", got)
	}
}
