package backup

import (
	"cmp"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"filippo.io/age"
	"github.com/rogpeppe/go-internal/lockedfile"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
)

// The files in a backup directory. Each backup run adds one encrypted file, called a part, which never changes
// afterwards. The file "newest" describes the current series of parts.
//
// A run first writes the new description to the file "next", then gives the part its final name, and finally renames
// "next" to "newest". With this order, a later run can tell which part is the last, at whichever step this run was
// interrupted.
const (
	newestFile = "newest"
	nextFile   = "next"
	lockFile   = "lock"
	partFormat = "%04d-%06d.age"
	maxSeries  = 16 << 20 // size limit of newestFile in bytes
)

// ErrOtherDeployment means that another deployment already uses the backup directory.
var ErrOtherDeployment = errors.New("it contains the backups of another deployment")

// Series describes a full backup and the incremental backups that follow it. The backup job needs this description,
// because it cannot decrypt the backups themselves.
//
// The description is not encrypted, so a restore relies on it for only two checks. The last backup file must exist, and
// if two series contradict each other, the operator must choose between them.
type Series struct {
	Number     int            `json:"series"`
	Bytes      []int64        `json:"bytes"` // the size of each part
	Deployment statement.Hash `json:"deployment"`
	To         []string       `json:"to"`         // the public keys that the parts are encrypted to, sorted
	Archived   uint64         `json:"archived"`   // how many events the first part's archive snapshot replaces
	Checkpoint string         `json:"checkpoint"` // where the last part ends
	Epoch      uint64         `json:"epoch"`      // the epoch of Checkpoint
	// This series makes the older series from number Replaces onwards redundant, because all their events are also in
	// this series or in the archive.
	Replaces int `json:"replaces"`
	// Contradicts lists earlier series that conflict with this one: they contain events that have since vanished from
	// the brokers' log, without a restore to explain it. Each series is given as the name of its last file.
	Contradicts []string `json:"contradicts,omitempty"`
}

// Last returns the name of the last part.
func (s Series) Last() string { return s.last().String() }

func (s Series) last() part { return part{s.Number, len(s.Bytes)} }

// part identifies one file of a series. Both numbers begin at 1.
type part struct{ series, number int }

// String returns the name of the file.
func (p part) String() string { return fmt.Sprintf(partFormat, p.series, p.number) }

func (p part) compare(q part) int {
	return cmp.Or(cmp.Compare(p.series, q.series), cmp.Compare(p.number, q.number))
}

func parsePart(name string) (p part, is bool) {
	_, err := fmt.Sscanf(name, "%d-%d.age", &p.series, &p.number)
	return p, err == nil && p.series > 0 && p.number > 0 && p.String() == name
}

// listParts returns the parts in a directory, in order.
func listParts(dir string) ([]part, error) {
	entries, err := os.ReadDir(dir)
	var all []part
	for _, entry := range entries {
		if p, is := parsePart(entry.Name()); is {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, part.compare)
	return all, err
}

func readSeries(path string) (Series, error) {
	file, err := os.Open(path)
	if err != nil {
		return Series{}, err
	}
	defer file.Close()
	s, err := decodeSeries(file)
	if err != nil {
		return Series{}, fmt.Errorf("%s is damaged: %w", path, err)
	}
	return s, nil
}

func decodeSeries(in io.Reader) (s Series, err error) {
	if err = json.UnmarshalRead(io.LimitReader(in, maxSeries), &s); err == nil && (s.Number < 1 || len(s.Bytes) == 0) {
		err = errors.New("it lists no backup parts")
	}
	return s, err
}

// Directory is a backup directory that is locked, so that only this process adds parts to it.
type Directory struct {
	Path   string
	Newest Series // zero if there is no series, or if newestFile cannot be read
	Broken error  // why the newest series cannot be continued

	parts []part
	lock  *lockedfile.File
}

// Lock waits until no other backup is writing to a directory, opens it, and cleans up after an interrupted backup. The
// caller must close it.
func Lock(path string) (*Directory, error) {
	lock, err := lockedfile.OpenFile(filepath.Join(path, lockFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	d := &Directory{Path: path, lock: lock}
	if err := d.load(); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return d, nil
}

// Close releases the lock.
func (d *Directory) Close() error { return d.lock.Close() }

func (d *Directory) file(name string) string { return filepath.Join(d.Path, name) }

func (d *Directory) load() (err error) {
	if d.parts, err = listParts(d.Path); err != nil {
		return err
	}
	if err := d.clearUp(); err != nil {
		return err
	}
	d.Newest, d.Broken = readSeries(d.file(newestFile))
	if d.Broken == nil {
		d.Broken = d.checkParts()
	} else if errors.Is(d.Broken, fs.ErrNotExist) && len(d.parts) == 0 {
		d.Broken = nil
	}
	return nil
}

// clearUp finishes the previous write: it commits a part that was written in full, and removes an incomplete one.
func (d *Directory) clearUp() error {
	if next, err := readSeries(d.file(nextFile)); err == nil && slices.Contains(d.parts, next.last()) {
		if err := cmp.Or(atomicfile.Rename(d.file(nextFile), d.file(newestFile)), atomicfile.SyncDir(d.Path)); err != nil {
			return err
		}
	}
	entries, err := os.ReadDir(d.Path)
	for _, entry := range entries {
		if atomicfile.IsTemporary(entry.Name()) && entry.Type().IsRegular() {
			err = cmp.Or(err, atomicfile.RemoveNoSync(d.file(entry.Name())))
		}
	}
	return err
}

// checkParts checks that every part of the newest series exists. Without the secret key it can only compare their
// sizes.
func (d *Directory) checkParts() error {
	for i, bytes := range d.Newest.Bytes {
		name := part{d.Newest.Number, i + 1}.String()
		info, err := os.Stat(d.file(name))
		if err != nil {
			return err
		}
		if info.Size() != bytes {
			return fmt.Errorf("%s has %d bytes, but was written with %d", name, info.Size(), bytes)
		}
	}
	if last := d.parts[len(d.parts)-1]; last != d.Newest.last() {
		return fmt.Errorf("%s is newer than the last part listed in the file %s", last, newestFile)
	}
	return nil
}

// Begin returns a new, empty series with an unused number.
func (d *Directory) Begin() Series {
	number := d.Newest.Number + 1
	if len(d.parts) > 0 {
		number = max(number, d.parts[len(d.parts)-1].series+1)
	}
	return Series{Number: number, Replaces: number}
}

// Add writes the next backup file of a series, which is either d.Newest or the result of Begin. The fill callback
// writes the events, and may also modify s, which is saved afterwards. If Add fails or is killed, the file exists
// either in full or not at all.
func (d *Directory) Add(s *Series, head Head, keys []age.Recipient, fill func(*Writer) error) error {
	s.Bytes = append(slices.Clone(s.Bytes), 0)
	s.Checkpoint = string(head.Signed)

	err := atomicfile.WriteStream(d.file(s.Last()), 0o600, func(file *os.File) error {
		err := Write(counter{file, &s.Bytes[len(s.Bytes)-1]}, BackupKind, head, keys, fill)
		if err != nil {
			return err
		}
		text, err := json.Marshal(s)
		if err != nil {
			return err
		}
		return cmp.Or(atomicfile.WriteNoDirSync(d.file(nextFile), append(text, '\n'), 0o600), atomicfile.SyncDir(d.Path))
	})
	if err != nil {
		return err
	}

	if err := atomicfile.SyncDir(d.Path); err != nil {
		return err
	}
	return d.load()
}

// Unneeded returns the file names of the older series that the newest series makes redundant.
func (d *Directory) Unneeded() (names []string) {
	for _, p := range d.parts {
		if p.series >= d.Newest.Replaces && p.series < d.Newest.Number {
			names = append(names, p.String())
		}
	}
	return names
}

// counter is a writer that counts the bytes written.
type counter struct {
	to    io.Writer
	bytes *int64
}

// Write implements io.Writer.
func (c counter) Write(data []byte) (int, error) {
	n, err := c.to.Write(data)
	*c.bytes += int64(n)
	return n, err
}
