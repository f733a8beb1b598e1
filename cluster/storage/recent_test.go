package storage

import (
	"bytes"
	"fmt"
	"testing"
)

// TestRecentEventCacheMatchesLog reads a log that grows, in pieces of every size, each twice.
func TestRecentEventCacheMatchesLog(t *testing.T) {
	log, err := OpenEvents(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	event := func(index uint64) []byte { return fmt.Append(nil, "event ", index) }
	for log.Len() < 3*recentMax {
		var batch [][]byte
		for i := range log.Len()%97 + 1 {
			batch = append(batch, event(log.Len()+i))
		}
		if err := log.Append(log.Len(), batch); err != nil {
			t.Fatal(err)
		}
		for _, back := range []uint64{0, 1, 2, 63, 64, 200, recentMax, recentMax + 1, 2 * recentMax} {
			from := log.Len() - min(back, log.Len())
			for _, limit := range []int{0, 1, 64, 64, 2 * recentMax} {
				read, err := log.Read(from, limit)
				if err != nil || len(read) != int(min(uint64(limit), log.Len()-from)) {
					t.Fatalf("%d of %d events from %d on: %v", len(read), log.Len(), from, err)
				}
				for i, got := range read {
					if !bytes.Equal(got, event(from+uint64(i))) {
						t.Fatalf("event %d is %q", from+uint64(i), got)
					}
				}
			}
		}
	}
	if past, err := log.Read(log.Len()+5, 3); err != nil || len(past) > 0 {
		t.Errorf("%d events after the last: %v", len(past), err)
	}
}

// TestRecentEventCacheSizeIsBounded reads events as large as policies.
func TestRecentEventCacheSizeIsBounded(t *testing.T) {
	var held recentEvents
	for i := range uint64(100) {
		held.add(i, [][]byte{make([]byte, recentMaxBytes/10)})
		total := 0
		for _, slot := range held.slots {
			total += len(slot.event)
		}
		if total != held.bytes || total > recentMaxBytes {
			t.Fatalf("%d bytes are held, and %d counted", total, held.bytes)
		}
		if held.read(i, 1) == nil {
			t.Fatal("the newest is not held")
		}
	}
}
