package sealing

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"pim-ssh/broker/lib/atomicfile"
)

// The journal stores chunks on disk until they are sent. It is a series of numbered files, called segments. All
// recordings append to the same segment, so that one fsync is enough for all of them. Each line has this format:
//
//	MARK CRC STATE<tab>PIECE
//
// PIECE is an optional chunk, and STATE is the recording's state after that chunk. Both are JSON. They share a line so
// that a crash leaves either both or neither. MARK changes from + to - once the brokers have the chunk, so the CRC does
// not include it.
//
// A separate checkpoint file holds the state of every recording as of the end of some segment. That segment and all
// earlier segments are deleted once their chunks have been sent.
const (
	markWaiting = '+'
	markDone    = '-'

	lineHead       = len("+ 01234567 ")
	segmentSize    = 2 << 20
	checkpointFile = "checkpoint"
)

// checkpoint is the content of checkpointFile.
type checkpoint struct {
	Covers uint64  `json:"covers"` // States is up to date as of the end of the journal file with this number
	States []state `json:"states"`
}

// journal is the on-disk queue of chunks and recording states. Sealer.mu guards it.
type journal struct {
	dir      string
	segments []*segment
	newest   uint64       // the highest segment number so far
	covered  uint64       // the checkpoint file includes the states from all segments up to this number
	size     atomic.Int64 // total bytes in all segments; may be read without the lock
	open     *os.File     // the last segment, while lines are added to it
}

// segment is one file of the journal.
type segment struct {
	number   uint64
	path     string
	size     int64
	waiting  int  // number of chunks not yet sent
	unsynced bool // the file's content needs a sync
	isNew    bool // the file is new, so its directory needs a sync too
}

// unsentChunk is the location in the journal of a chunk that has not been sent.
type unsentChunk struct {
	chain        *chain
	segment      *segment
	offset, size int64
}

func encodeLine(st state, piece []byte) ([]byte, error) {
	body, err := json.Marshal(st)
	mark := markDone
	if piece != nil {
		body = append(append(body, '\t'), piece...)
		mark = markWaiting
	}
	return fmt.Appendf(nil, "%c %08x %s\n", mark, crc32.ChecksumIEEE(body), body), err
}

var errDamaged = errors.New("a line in the queue of recordings is damaged")

// parseLine returns the state in a journal line, and also its chunk unless that is marked as sent.
func parseLine(line []byte) (st state, piece []byte, err error) {
	if len(line) <= lineHead || line[len(line)-1] != '\n' {
		return state{}, nil, errDamaged
	}
	body := line[lineHead : len(line)-1]
	if !bytes.Equal(line[1:lineHead], fmt.Appendf(nil, " %08x ", crc32.ChecksumIEEE(body))) {
		return state{}, nil, errDamaged
	}

	head, piece, _ := bytes.Cut(body, []byte{'\t'})
	if json.Unmarshal(head, &st) != nil {
		return state{}, nil, errDamaged
	}
	if line[0] == markDone {
		piece = nil
	}
	return st, piece, nil
}

// append adds a line, and does not sync it.
func (j *journal) append(st state, encoded []byte) (*unsentChunk, error) {
	line, err := encodeLine(st, encoded)
	if err != nil {
		return nil, err
	}
	if j.open == nil {
		if err := j.beginSegment(); err != nil {
			return nil, err
		}
	}

	last := j.segments[len(j.segments)-1]
	if _, err := j.open.Write(line); err != nil {
		j.endSegment() // never append after a partly written line
		return nil, errors.Join(err, os.Truncate(last.path, last.size))
	}

	p := &unsentChunk{segment: last, offset: last.size, size: int64(len(line))}
	last.size += p.size
	last.unsynced = true
	j.size.Add(p.size)
	if last.size >= segmentSize {
		j.endSegment()
	}
	return p, nil
}

func (j *journal) beginSegment() (err error) {
	if err := os.MkdirAll(j.dir, 0o700); err != nil {
		return err
	}
	j.newest++
	path := filepath.Join(j.dir, fmt.Sprintf("%016d", j.newest))
	if j.open, err = os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err != nil {
		return err
	}
	j.segments = append(j.segments, &segment{number: j.newest, path: path, isNew: true})
	return nil
}

func (j *journal) endSegment() {
	if j.open != nil {
		_ = j.open.Close() // the next sync reports any write error
		j.open = nil
	}
}

// unsynced returns the files and directories to sync, so that all lines so far are on the disk.
func (j *journal) unsynced() (paths []string) {
	isNew := false
	for _, s := range j.segments {
		if s.unsynced {
			paths = append(paths, s.path)
			isNew = isNew || s.isNew
		}
	}
	if isNew {
		paths = append(paths, j.dir, filepath.Dir(j.dir))
	}
	return paths
}

// takeUnsynced returns the paths that need an fsync, and marks them as synced in advance. They are not returned again,
// so the caller must sync them and handle any failure.
func (j *journal) takeUnsynced() []string {
	paths := j.unsynced()
	for _, s := range j.segments {
		s.unsynced = false
		s.isNew = false
	}
	return paths
}

func syncFiles(paths []string) (all error) {
	for _, path := range paths {
		f, err := os.Open(path)
		if err == nil {
			err = errors.Join(f.Sync(), f.Close())
		}
		all = errors.Join(all, err)
	}
	return all
}

// needsCheckpoint reports whether a journal file (segment) could be deleted if the recordings' states were saved to the
// checkpoint file. The segment that is still being written counts only if isIdle is set. Otherwise we would write a
// checkpoint after every chunk that is sent.
func (j *journal) needsCheckpoint(isIdle bool) bool {
	closed := j.segments
	if j.open != nil && !isIdle {
		closed = closed[:len(closed)-1]
	}
	return slices.ContainsFunc(closed, func(s *segment) bool { return s.waiting == 0 && s.number > j.covered })
}

func (j *journal) writeCheckpoint(c checkpoint) error {
	data, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(j.dir, checkpointFile), data, 0o600)
}

// takeDone returns the segments that nothing needs any more.
func (j *journal) takeDone() (paths []string) {
	j.segments = slices.DeleteFunc(j.segments, func(s *segment) bool {
		isDone := s.waiting == 0 && s.number <= j.covered
		if isDone {
			paths = append(paths, s.path)
			j.size.Add(-s.size)
		}
		return isDone
	})
	return paths
}

// read returns the chunk's JSON.
func (p *unsentChunk) read() ([]byte, error) {
	f, err := os.Open(p.segment.path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	line := make([]byte, p.size)
	if n, _ := f.ReadAt(line, p.offset); n < len(line) {
		return nil, errDamaged
	}
	line[0] = markWaiting
	_, encoded, err := parseLine(line)
	return encoded, err
}

// markDone marks the chunk as sent, so that it is not sent again after a restart. Errors are ignored, because a
// duplicate is harmless.
func (p *unsentChunk) markDone() {
	if f, err := os.OpenFile(p.segment.path, os.O_WRONLY, 0); err == nil {
		_, _ = f.WriteAt([]byte{markDone}, p.offset)
		_ = f.Close()
	}
}
