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
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/recording"
	"pim-ssh/broker/statement"
)

// Config is what a Store needs.
type Config struct {
	Dir    string
	Limits Limits
	Now    func() statement.Time
	Log    *slog.Logger
}

// Store is the pieces on one broker's disk. It is safe for concurrent use, and holds no file open between calls.
type Store struct {
	config   Config
	seed     maphash.Seed
	shards   [1024]shard
	indexed  atomic.Int64 // pieces in the shards
	journals journals
	folders  sync.RWMutex // held for reading from making a file's folders until it exists, and for writing to remove folders
	keptFrom atomic.Int64 // the first day whose pieces have not expired
	agreed   atomic.Int64 // the time of the last Expire that most brokers' clocks had reached

	sharesMu sync.Mutex // guards shares
	shares   map[statement.HostName]*rate.Limiter

	stored, damaged atomic.Uint64
}

// Open makes or opens a directory. It reads the last line of each journal, and no recording.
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

// Verified is a piece whose signature and sealed bytes fit its header. Whose key that is, the caller decides.
type Verified struct {
	Header recording.Header
	Signer statement.Key

	key      api.PieceKey
	json     []byte
	received statement.Time
}

// Verify reads a piece's JSON. Its error is of kind broker.Invalid.
func Verify(data []byte) (Verified, error) {
	piece, err := recording.ParsePiece(data)
	if err != nil {
		return Verified{}, broker.Refusef(broker.Invalid, "", "%w", err)
	}
	return verify(piece)
}

func verify(piece recording.Piece) (Verified, error) {
	header, signer, errVerify := piece.Verify()
	data, errEncode := piece.Encode() // one line, however it was written
	if err := cmp.Or(errVerify, errEncode); err != nil {
		return Verified{}, broker.Refusef(broker.Invalid, "", "%w", err)
	}
	key := api.PieceKey{Number: header.Number, Sum: statement.HashOf(data)}
	return Verified{Header: header, Signer: signer, key: key, json: data}, nil
}

// Put returns once a piece that has just come from its host is on this disk. A piece that is there already changes
// nothing, and takes nothing of the host's share.
func (s *Store) Put(piece Verified) error {
	piece.received = s.arrival()
	r := api.RecordingOf(piece.Header)
	return s.withFile(r, func(f *file) error {
		if _, has := f.find(piece.key); has {
			return syncFile(f.path) // the process that wrote it may have been killed before its sync
		}
		if len(f.pieces) >= maxPieces {
			return broker.Refusef(broker.Invalid, "", "recording %s has reached the limit of %d chunks", r.ID, len(f.pieces))
		}
		cost := f.cost(piece)
		if err := s.checkRoom(cost, r.Host); err != nil {
			return err
		}
		return s.write(r, f, []Verified{piece}, cost)
	})
}

// arrival returns the time from which a new piece's keep counts. A clock that is behind must not make it look old.
func (s *Store) arrival() statement.Time { return max(s.config.Now(), statement.Time(s.agreed.Load())) }

// putCopies stores those of another broker's pieces that are missing here, with the time at which it received them.
func (s *Store) putCopies(r api.Recording, copies []api.StoredPiece) error {
	return s.withFile(r, func(f *file) error {
		byDay := map[statement.Time][]Verified{}
		seen := map[api.PieceKey]bool{}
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
			if err := s.checkRoom(cost, ""); err != nil {
				return err
			}
			if err := s.write(r, f, pieces, cost); err != nil {
				return err
			}
		}
		return nil
	})
}

// write adds pieces that were received on one day to a recording. The journal comes first: a piece without its line
// there would never be copied, while a line without its piece does no harm.
func (s *Store) write(r api.Recording, f *file, pieces []Verified, cost int64) error {
	out, err := s.openToWrite(r, f)
	if err != nil {
		return err
	}
	defer out.Close()
	data := []byte("\n") // ends a torn line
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
	case err != nil: // after a failed sync the bytes can be read, and are not on the disk
		return errors.Join(err, out.Truncate(f.size))
	}
	f.size += int64(len(data))
	for _, e := range added {
		at, _ := f.find(e.key)
		f.pieces = slices.Insert(f.pieces, at, e)
	}
	s.stored.Add(uint64(len(pieces)))
	return nil
}

// openToWrite opens a recording's file. One that has no bytes yet gets its names onto the disk first.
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

// remove deletes a recording's file, and the folders and the mark that it was the last to need.
func (s *Store) remove(r api.Recording) error {
	path := s.pathOf(r)
	if err := atomicfile.RemoveNoSync(path); err != nil {
		return err
	}
	s.folders.Lock()
	defer s.folders.Unlock()
	if ignoreMissing(os.Remove(filepath.Dir(path))) != nil {
		return nil // the grant has other recordings there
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
