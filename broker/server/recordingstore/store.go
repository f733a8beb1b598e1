package recordingstore

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/time/rate"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

// Config is what a Store needs.
type Config struct {
	Dir    string
	Limits Limits
	Now    func() statement.Time
	Log    *slog.Logger
}

// Store holds the recording chunks on one broker's disk. It is safe for concurrent use, and keeps no file open between
// calls.
type Store struct {
	config   Config
	seed     maphash.Seed
	shards   [1024]shard
	indexed  atomic.Int64 // number of chunks in the shards' cached indexes
	journals journals
	// This lock keeps a folder from being removed while a file is created in it. Creating takes the read lock, and
	// removing takes the write lock.
	folders  sync.RWMutex
	keptFrom atomic.Int64 // the first day whose chunks have not expired
	agreed   atomic.Int64 // a time that most brokers' clocks had reached at the last Expire

	sharesMu sync.Mutex // guards shares
	shares   map[statement.HostName]*rate.Limiter

	stored, damaged atomic.Uint64
}

// Open opens the store's directory, creating it if necessary. It reads only the last line of each journal.
func Open(config Config) (*Store, error) {
	s := &Store{config: config, seed: maphash.MakeSeed(), shares: map[statement.HostName]*rate.Limiter{}}
	for i := range s.shards {
		s.shards[i].files = map[api.Recording]*file{}
	}
	err := s.journals.open(filepath.Join(config.Dir, "journal"))
	if err = cmp.Or(err, atomicfile.SyncDir(config.Dir), atomicfile.SyncDir(filepath.Dir(config.Dir))); err != nil {
		return nil, fmt.Errorf("cannot open the recordings directory: %w", err)
	}
	return s, nil
}

// Verified is a chunk whose signature and encrypted data match its header. The caller must still check that Signer is
// the right key.
type Verified struct {
	Header recording.Header
	Signer statement.Key

	key      api.ChunkKey
	json     []byte
	received statement.Time
}

// Verify parses and verifies a chunk's JSON. Its error is of kind broker.Invalid.
func Verify(data []byte) (Verified, error) {
	piece, err := recording.ParsePiece(data)
	if err != nil {
		return Verified{}, broker.Refusef(broker.Invalid, "", "%w", err)
	}
	return verify(piece)
}

func verify(piece recording.Piece) (Verified, error) {
	header, signer, errVerify := piece.Verify()
	data, errEncode := piece.Encode() // re-encode, so that the JSON is always a single line
	if err := cmp.Or(errVerify, errEncode); err != nil {
		return Verified{}, broker.Refusef(broker.Invalid, "", "%w", err)
	}
	key := api.ChunkKey{Number: header.Number, Sum: statement.HashOf(data)}
	return Verified{Header: header, Signer: signer, key: key, json: data}, nil
}

// Put durably stores a chunk that was just received from its host. Storing the same chunk again changes nothing, and
// does not count towards the host's daily upload limit.
func (s *Store) Put(piece Verified) error {
	piece.received = s.arrival()
	r := api.RecordingOf(piece.Header)
	return s.withFile(r, func(f *file) error {
		if _, has := f.find(piece.key); has {
			// The chunk is already in the file. Sync it anyway, because the process that wrote it may have been killed
			// before syncing.
			return syncFile(f.path)
		}
		if len(f.chunks) >= maxChunks {
			return broker.Refusef(broker.Invalid, "", "recording %s has reached the limit of %d chunks", r.ID, len(f.chunks))
		}

		cost := f.cost(piece)
		if err := s.checkSpace(cost, r.Host); err != nil {
			return err
		}
		return s.write(r, f, []Verified{piece}, cost)
	})
}

// arrival returns the time at which a new chunk's retention period starts. That is the later of this broker's time and
// the time that most brokers' clocks have reached, so a slow local clock cannot make the chunk expire early.
func (s *Store) arrival() statement.Time { return max(s.config.Now(), statement.Time(s.agreed.Load())) }

// putCopies stores chunks from another broker that are missing here, keeping their original time of receipt.
func (s *Store) putCopies(r api.Recording, copies []api.StoredChunk) error {
	return s.withFile(r, func(f *file) error {
		byDay := map[statement.Time][]Verified{}
		seen := map[api.ChunkKey]bool{}
		for _, c := range copies {
			if _, has := f.find(c.Key); has || seen[c.Key] || s.expired(c.Received) {
				continue
			}
			piece, err := verify(c.Piece)
			if err != nil || piece.key != c.Key || api.RecordingOf(piece.Header) != r {
				s.config.Log.Warn("another broker sent an invalid recording chunk", "recording", r, "number", c.Key.Number, "error", err)
				continue
			}
			piece.received = min(c.Received, s.arrival())
			seen[c.Key] = true
			byDay[dayOf(piece.received)] = append(byDay[dayOf(piece.received)], piece)
		}

		for _, pieces := range byDay {
			cost := f.cost(pieces...)
			if err := s.checkSpace(cost, ""); err != nil {
				return err
			}
			if err := s.write(r, f, pieces, cost); err != nil {
				return err
			}
		}
		return nil
	})
}

// write appends chunks that were received on the same day to a recording. It writes the journal first, because a chunk
// without a journal line would never be replicated, while a journal line without a chunk is harmless.
func (s *Store) write(r api.Recording, f *file, pieces []Verified, cost int64) error {
	out, err := s.openToWrite(r, f)
	if err != nil {
		return err
	}
	defer out.Close()

	data := []byte("\n") // terminates any partial line left by a crash
	var added []entry
	for _, piece := range pieces {
		offset := int64(len(data))
		data = line{int64(piece.received), piece.key, piece.json}.append(data)
		added = append(added, entry{piece.key, piece.received, span{f.size + offset, int64(len(data)) - offset}})
	}

	err = s.journals.note(r, pieces, cost, func() error {
		_, err := out.WriteAt(data, f.size)
		return cmp.Or(err, out.Sync())
	})
	switch {
	case err != nil && f.size == 0:
		return errors.Join(err, s.remove(r))
	case err != nil: // Remove the new data, because after a failed fsync it would be readable without being safely on disk.
		return errors.Join(err, out.Truncate(f.size))
	}

	f.size += int64(len(data))
	for _, e := range added {
		at, _ := f.find(e.key)
		f.chunks = slices.Insert(f.chunks, at, e)
	}
	s.stored.Add(uint64(len(pieces)))
	return nil
}

// openToWrite opens a recording's file for writing. For a new recording, it first creates and syncs the file. It also
// creates an empty marker file under grants/, through which recordings are found by grant ID.
func (s *Store) openToWrite(r api.Recording, f *file) (*os.File, error) {
	if f.size == 0 {
		s.folders.RLock()
		defer s.folders.RUnlock()
		for _, path := range []string{s.markOf(r), f.path} {
			if err := s.create(path); err != nil {
				return nil, err
			}
		}
	}
	return os.OpenFile(f.path, os.O_WRONLY, 0)
}

// create makes an empty file with its folders.
func (s *Store) create(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	for err = file.Close(); err == nil && path != filepath.Clean(s.config.Dir); path = filepath.Dir(path) {
		err = atomicfile.SyncDir(filepath.Dir(path))
	}
	return err
}

// remove deletes a recording's file. If that leaves its folder empty, remove also deletes the folder, the marker file
// under grants/ that points to it, and any empty parent folders.
func (s *Store) remove(r api.Recording) error {
	path := s.pathOf(r)
	if err := atomicfile.RemoveNoSync(path); err != nil {
		return err
	}

	s.folders.Lock()
	defer s.folders.Unlock()
	if ignoreMissing(os.Remove(filepath.Dir(path))) != nil {
		return nil // the folder still holds other recordings of the same grant
	}
	for _, path := range []string{filepath.Dir(filepath.Dir(path)), s.markOf(r)} {
		for path != filepath.Clean(s.config.Dir) && ignoreMissing(os.Remove(path)) == nil {
			path = filepath.Dir(path)
		}
	}
	return nil
}

func (s *Store) pathOf(r api.Recording) string {
	return filepath.Join(s.config.Dir, "days", dayName(r.Day()), string(r.Host), grantName(r.Grant),
		fmt.Sprintf("%d.%s", int64(r.Began), r.ID))
}

func (s *Store) markOf(r api.Recording) string {
	return filepath.Join(s.config.Dir, "grants", grantName(r.Grant), dayName(r.Day()), string(r.Host))
}

func grantName(id broker.GrantID) string { return string(cmp.Or(id, api.NoGrant)) }

func syncFile(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
