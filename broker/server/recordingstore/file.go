package recordingstore

import (
	"errors"
	"hash/maphash"
	"io/fs"
	"os"
	"slices"
	"sync"

	"pim-ssh/broker/api"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

// file is the index of one recording's file. It is made by reading the file, and kept while the recording is in use.
type file struct {
	path   string
	size   int64
	chunks []entry // sorted by key
	usedAt statement.Time
}

type entry struct {
	key      api.ChunkKey
	received statement.Time
	span
}

// shard caches the indexes of a subset of the recordings. Its lock is held for all access to those recordings' files.
//
// A writer first lists a new chunk in the journal and then stores it, holding the lock across both steps. Anyone who
// sees the journal line therefore finds the chunk too.
type shard struct {
	mu    sync.Mutex
	files map[api.Recording]*file
}

// withFile calls fn with a recording's index, which is empty if there is no file.
func (s *Store) withFile(r api.Recording, fn func(*file) error) error {
	shard := &s.shards[maphash.Comparable(s.seed, r)%uint64(len(s.shards))]
	shard.mu.Lock()
	defer shard.mu.Unlock()
	known := shard.files[r]
	s.forget(shard, r)
	f, err := s.current(r, known)
	if err == nil {
		err = fn(f)
	}
	if err != nil || f.size == 0 || s.indexed.Load()+int64(len(f.chunks)) > maxIndexed {
		return err
	}
	s.indexed.Add(int64(len(f.chunks)))
	shard.files[r] = f
	f.usedAt = s.config.Now()
	return nil
}

// current returns the cached index if the file's size is unchanged, and otherwise rebuilds the index from the file.
func (s *Store) current(r api.Recording, known *file) (*file, error) {
	f := &file{path: s.pathOf(r)}
	info, err := os.Stat(f.path)
	if err != nil {
		return f, ignoreMissing(err)
	}
	f.size = info.Size()
	if known != nil && known.size == f.size {
		return known, nil
	}

	in, err := os.Open(f.path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	_, damaged, err := scanLines(in, span{0, f.size}, func(l line, at span) bool {
		f.chunks = append(f.chunks, entry{l.key, statement.Time(l.value), at})
		return true
	})
	if damaged {
		s.noteDamage(f.path)
	}

	slices.SortStableFunc(f.chunks, func(a, b entry) int { return a.key.Compare(b.key) })
	f.chunks = slices.CompactFunc(f.chunks, func(a, b entry) bool { return a.key == b.key })
	return f, err
}

// idleAfter is how long a recording's index stays in the cache after its last use.
const idleAfter statement.Seconds = 120

// Limits on the cached indexes. If a recording's index is not cached, its whole file is read for each new chunk.
const (
	maxIndexed = 4_000_000 // chunks in all cached indexes, at 64 bytes each
	maxChunks  = 1_000_000 // chunks per recording: one every 2 s for 23 days
)

// forget drops an index. The caller holds the shard's lock.
func (s *Store) forget(shard *shard, r api.Recording) {
	if f := shard.files[r]; f != nil {
		s.indexed.Add(-int64(len(f.chunks)))
		delete(shard.files, r)
	}
}

func (s *Store) forgetIdle() {
	since := s.config.Now().Add(-idleAfter)
	for i := range s.shards {
		shard := &s.shards[i]
		shard.mu.Lock()
		for r, f := range shard.files {
			if f.usedAt < since {
				s.forget(shard, r)
			}
		}
		shard.mu.Unlock()
	}
}

func (s *Store) noteDamage(path string) {
	s.damaged.Add(1)
	s.config.Log.Warn("a recording file has an incomplete or damaged line; using the remaining lines", "file", path)
}

func (f *file) find(key api.ChunkKey) (at int, found bool) {
	return slices.BinarySearchFunc(f.chunks, key, func(e entry, key api.ChunkKey) int { return e.key.Compare(key) })
}

// pageBytes is the size at which a page of chunks is full.
const pageBytes = 2 << 20

// Chunks returns one page of this broker's chunks of a recording, starting after the given key.
func (s *Store) Chunks(r api.Recording, after api.ChunkKey) (page api.ChunkPage, err error) {
	err = s.withFile(r, func(f *file) error {
		in, err := os.Open(f.path)
		if err != nil {
			return ignoreMissing(err)
		}
		defer in.Close()

		at, found := f.find(after)
		if found {
			at++
		}
		for size := int64(0); at < len(f.chunks) && size < pageBytes; {
			e := f.chunks[at]
			piece, whole := readChunk(in, e.span)
			if !whole { // drop the chunk from the index, so that it is copied again
				s.noteDamage(f.path)
				f.chunks = slices.Delete(f.chunks, at, at+1)
				continue
			}
			page.Pieces = append(page.Pieces, api.StoredChunk{Key: e.key, Received: e.received, Piece: piece})
			at++
			size += e.length
		}
		page.More = at < len(f.chunks)
		return nil
	})
	return page, err
}

func readChunk(in *os.File, at span) (recording.Piece, bool) {
	data := make([]byte, at.length)
	_, errRead := in.ReadAt(data, at.offset)
	l, whole := parseLine(data)
	piece, errParse := recording.ParsePiece(l.rest)
	return piece, errRead == nil && whole && errParse == nil
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
