package storage

import "sync"

// Limits on the cache of recent events.
const (
	recentMax      = 1024
	recentMaxBytes = 16 << 20
)

// recentEvents caches the events that were most recently written, or read and verified. It is needed because ten
// thousand streams may read each new event at about the same time. Readers share the cached bytes, and must not change
// them.
type recentEvents struct {
	mu    sync.RWMutex // guards bytes and slots
	bytes int
	slots [recentMax]struct {
		index uint64
		event []byte // the encoded event, or nil if this slot is unused
	}
}

// read returns n events starting at index, or nil unless all of them are cached.
func (t *recentEvents) read(index uint64, n int) [][]byte {
	if n > recentMax {
		return nil
	}

	t.mu.RLock()
	defer t.mu.RUnlock()
	found := make([][]byte, n)
	for i := range found {
		slot := &t.slots[(index+uint64(i))%recentMax]
		if slot.event == nil || slot.index != index+uint64(i) {
			return nil
		}
		found[i] = slot.event
	}
	return found
}

// add caches events. If the cache would exceed recentMaxBytes, it is emptied first.
func (t *recentEvents) add(index uint64, events [][]byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, event := range events {
		slot := &t.slots[(index+uint64(i))%recentMax]
		t.bytes += len(event) - len(slot.event)
		if t.bytes > recentMaxBytes {
			clear(t.slots[:])
			t.bytes = len(event)
		}
		slot.index = index + uint64(i)
		slot.event = event
	}
}
