package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"

	"filippo.io/age"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Backup is a backup that has been opened for reading: a single file, or a full backup with some or all of its
// increments. It is unverified until Verify succeeds.
type Backup struct {
	From  *carryover.Snapshot // the archive snapshot; nil if the backup has every event
	Doubt error               // why newestFile could not be read; if set, the backup's last part may be missing

	checkpoint []byte
	paths      []string
	keys       []age.Identity
	isSeries   bool
	reading    int // the index in paths of the file being read; len(paths) after the last
}

// BadPart is an error in one part of a series.
type BadPart struct {
	Name   string
	Before string // the path of the previous part; "" if this is the first part
	Err    error
}

// Error names the part.
func (b *BadPart) Error() string { return "part " + b.Name + ": " + b.Err.Error() }

// Unwrap returns the cause.
func (b *BadPart) Unwrap() error { return b.Err }

var errMissing = errors.New("it is missing")

// Find opens a backup. The path may be a single backup file, a directory or one part of a series. For a directory, Find
// reads the newest series. For a part, it reads the series up to that part.
func Find(path string, keys ...age.Identity) (*Backup, error) {
	b := &Backup{keys: keys}
	if err := b.list(path); err != nil {
		return nil, err
	}

	for _, i := range slices.Compact([]int{0, len(b.paths) - 1}) {
		err := b.read(i, func(head Head, _ iter.Seq2[[]byte, error]) error {
			b.checkpoint = head.Signed
			if i == 0 {
				b.From = head.From
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return b, nil
}

// list sets b.paths to the files of the backup at path.
func (b *Backup) list(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}

	dir := filepath.Dir(path)
	last, isPart := parsePart(filepath.Base(path))
	if info.IsDir() {
		dir = path
		if last, err = b.lastPart(dir); err != nil {
			return err
		}
	} else if !isPart {
		b.paths = []string{path}
		return nil
	}

	b.isSeries = true
	for i := range last.number {
		b.paths = append(b.paths, filepath.Join(dir, part{last.series, i + 1}.String()))
		if _, err := os.Stat(b.paths[i]); errors.Is(err, fs.ErrNotExist) {
			return b.blame(i, errMissing)
		}
	}
	return nil
}

// lastPart returns the newest part that is in a directory or that its newestFile lists.
func (b *Backup) lastPart(dir string) (part, error) {
	parts, err := listParts(dir)
	if err != nil {
		return part{}, err
	}

	var newest Series
	newest, b.Doubt = readSeries(filepath.Join(dir, newestFile))
	if b.Doubt == nil {
		parts = append(parts, newest.last())
	}

	if len(newest.Contradicts) > 0 {
		return part{}, fmt.Errorf("the brokers lost events that are in %s, and were then backed up to %s; "+
			"name one of these files instead of the directory", newest.Contradicts, newest.Last())
	}
	if len(parts) == 0 {
		return part{}, fmt.Errorf("it contains no backup parts (files such as %s)", part{1, 1})
	}
	return slices.MaxFunc(parts, part.compare), nil
}

// blame wraps an error in a BadPart for part i, if the backup is a series.
func (b *Backup) blame(i int, err error) error {
	if err == nil || !b.isSeries || i == len(b.paths) || errors.As(err, new(*BadPart)) {
		return err
	}
	bad := &BadPart{Name: filepath.Base(b.paths[i]), Err: err}
	if i > 0 {
		bad.Before = b.paths[i-1]
	}
	return bad
}

func (b *Backup) read(i int, use func(Head, iter.Seq2[[]byte, error]) error) error {
	file, err := os.Open(b.paths[i])
	if err != nil {
		return b.blame(i, err)
	}
	defer file.Close()
	head, leaves, err := Open(file, BackupKind, b.keys...)
	if err == nil && i == 0 && head.After.Size > 0 {
		err = fmt.Errorf("it is a later part of a backup series and lacks the first %d events: specify its directory instead", head.After.Size)
	}
	if err == nil {
		err = use(head, leaves)
	}
	return b.blame(i, err)
}

var errStopped = errors.New("the reader has stopped")

// Leaves yields the events that follow From, in order, and stops after an error. It can be called more than once.
func (b *Backup) Leaves(yield func([]byte, error) bool) {
	tree := tiles.TreeAfter(b.From.Edge(), nil)
	for b.reading = 0; b.reading < len(b.paths); b.reading++ {
		err := b.read(b.reading, func(head Head, leaves iter.Seq2[[]byte, error]) error {
			if own, _ := tree.Head(tree.Size()); b.reading > 0 && own != head.After {
				return fmt.Errorf("it does not continue from %s: the two parts belong to different backup series",
					filepath.Base(b.paths[b.reading-1]))
			}

			for leaf, err := range leaves {
				if err != nil {
					return err
				}
				if !yield(leaf, nil) {
					return errStopped
				}
				if b.reading < len(b.paths)-1 {
					tree.Add(leaf)
				}
			}
			return nil
		})
		if err != nil {
			if !errors.Is(err, errStopped) {
				yield(nil, err)
			}
			return
		}
	}
}

// Verify replays every event, and checks the checkpoint and the archive snapshot; see verifylog.Leaves.
func (b *Backup) Verify(pinned policy.Chain, now statement.Time) (verifylog.ValidLog, error) {
	sound, err := Verify(verifylog.Leaves{All: b.Leaves, Checkpoint: b.checkpoint, From: b.From, Pinned: pinned, Now: now})
	return sound, b.blame(b.reading, err)
}
