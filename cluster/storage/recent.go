package storage

import "sync"

// Bounds of what is kept of the log's end in memory.
const (
	recentMax      = 1024
	recentMaxBytes = 16 << 20
)

// recentEvents keeps the newest events in memory after they were stored or checked. Ten thousand streams read each new
// event at about the same time. Readers share the bytes and must not change them.
type recentEvents struct {
	mu    sync.RWMutex // guards bytes and slots
	bytes int
	slots [recentMax]struct {
		index uint64
		event []byte // nil: none
	}
}

// read returns all of these events, or none when one of them is not here.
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

// add remembers events. When there is no room for them, it begins anew.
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
