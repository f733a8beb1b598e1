package storage

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Bounds of what CachedLog keeps.
const (
	cachedEntries  = 256
	maxCachedEntry = 16 << 10 // an entry with more bytes of data than this is not cached
)

// CachedLog caches the newest raft entries in memory, because each entry is read back about a dozen times. We do not
// use raft.LogCache, because it alters the store's errors, and callers could no longer recognise a full disk.
//
// CachedLog must wrap the underlying store directly, so that it sees every deletion.
type CachedLog struct {
	raft.LogStore

	writing sync.Mutex // held while updating the store and then the cache
	mu      sync.Mutex // guards slots
	slots   [cachedEntries]*raft.Log
}

// GetLog reads one entry. Callers share its bytes and must not change them.
func (c *CachedLog) GetLog(index uint64, entry *raft.Log) error {
	c.mu.Lock()
	kept := c.slots[index%cachedEntries]
	c.mu.Unlock()
	if kept == nil || kept.Index != index {
		return c.LogStore.GetLog(index, entry)
	}
	*entry = *kept
	return nil
}

// StoreLog stores one entry.
func (c *CachedLog) StoreLog(entry *raft.Log) error { return c.StoreLogs([]*raft.Log{entry}) }

// StoreLogs stores entries.
func (c *CachedLog) StoreLogs(entries []*raft.Log) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	err := c.LogStore.StoreLogs(entries)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, entry := range entries {
		slot := &c.slots[entry.Index%cachedEntries]
		*slot = nil
		if err == nil && len(entry.Data) <= maxCachedEntry {
			*slot = new(*entry)
		}
	}
	return err
}

// DeleteRange deletes a range of entries from the store, and empties the cache.
func (c *CachedLog) DeleteRange(first, last uint64) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.mu.Lock()
	clear(c.slots[:])
	c.mu.Unlock()
	return c.LogStore.DeleteRange(first, last)
}
