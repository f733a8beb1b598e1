package blocklist

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// listName is the name of the file that lists the blocked keys. There are two copies, in StateDir and in RunDir,
// because /run can still be written when the disk is full. The PAM module reads both.
//
// Each line has the form "TYPE BASE64 PERSON REVISION CREATED". If no key is blocked, the file does not exist.
const listName = "blocked-keys"

// listFile is one copy of the list.
type listFile struct {
	path    string
	seen    fs.FileInfo // the file's state when it was last checked or written; nil if it did not exist
	changes uint64      // the value of List.changes when the file was last synced; 0 if it never was
	failed  bool        // the last write failed
}

// Open loads the blocked keys from the files in StateDir and RunDir. A key is blocked if either file lists it. The
// caller must call Sync next.
//
// Open cannot fail. If keys have gone missing from the files, that is reported as a finding until a broker sends them
// again.
func Open(c Config) *List {
	l := &List{config: c, blocked: map[statement.Key]block{}, changes: 1, notLifted: map[statement.Key]error{},
		named: map[statement.Key]bool{}, forgotten: map[statement.Key]bool{},
		files: []*listFile{{path: filepath.Join(c.RunDir, listName)}, {path: filepath.Join(c.StateDir, listName)}}}

	run, runDamaged := parseList(readRegular(l.files[0].path))
	disk, diskDamaged := parseList(readRegular(l.files[1].path))
	maps.Copy(l.blocked, disk)
	maps.Copy(l.blocked, run)

	l.count, _ = strconv.Atoi(strings.TrimSpace(string(readRegular(c.CountFile)))) // the file is missing if no key was ever blocked
	l.lost = max(0, l.count-len(l.blocked))
	if runDamaged {
		l.noteRepair(l.files[0])
	}
	if diskDamaged || len(disk) < l.count {
		l.noteRepair(l.files[1])
	}

	l.logins = readLogins(c)
	return l
}

// Describe returns "FINGERPRINT of USER" for each blocked SSH key in the lists in these directories, sorted.
func Describe(dirs ...string) (keys []string) {
	for _, dir := range dirs {
		blocked, _ := parseList(readRegular(filepath.Join(dir, listName)))
		for key, b := range blocked {
			if !key.IsPasskey() {
				keys = append(keys, key.Fingerprint()+" of "+string(b.of))
			}
		}
	}
	return lists.SortedSet(keys)
}

// readRegular returns the content of a regular file, and nothing for anything else.
func readRegular(path string) []byte {
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	data, _ := os.ReadFile(path) // an unreadable file is treated as missing
	return data
}

// parseList returns the blocks from all valid lines, and reports whether any line was invalid.
func parseList(text []byte) (blocked map[statement.Key]block, damaged bool) {
	blocked = map[statement.Key]block{}
	for line := range strings.Lines(string(text)) {
		key, b, err := parseLine(line)
		if err != nil {
			damaged = true
			continue
		}
		blocked[key] = b
	}
	return blocked, damaged
}

func parseLine(line string) (key statement.Key, b block, err error) {
	words := strings.Split(strings.TrimSuffix(line, "\n"), " ")
	if len(words) != 5 {
		return "", block{}, errors.New("expected five fields")
	}
	var errs [4]error
	key, errs[0] = statement.ParseKeyOrPasskey(words[0] + " " + words[1])
	b.of, errs[1] = statement.ParsePerson(words[2])
	b.order.Revision, errs[2] = strconv.ParseUint(words[3], 10, 64)
	b.order.Created, errs[3] = statement.ParseTime(words[4])
	return key, b, errors.Join(errs[:]...)
}

func formatList(blocked map[statement.Key]block) (text []byte) {
	for _, key := range lists.SortedKeys(blocked) {
		b := blocked[key]
		text = fmt.Appendf(text, "%s %s %d %s\n", key, b.of, b.order.Revision, b.order.Created)
	}
	return text
}

// Sync rewrites the copies of the list that are outdated or were modified, and records which logins started before each
// new block. It costs two stat calls if nothing has changed. A failure is reported as a finding, and the next call
// retries.
func (l *List) Sync(doc *policy.Document) {
	l.syncing.Lock()
	defer l.syncing.Unlock()

	l.dropUnblockable(doc)
	enforcing := l.config.IsEnforcing()
	fresh := l.takePending(enforcing)
	// Record which logins exist, because a newly blocked key may have opened any of them. This is done again after the
	// files are written. Doing it now as well covers the case that the agent dies in between.
	errs := []error{l.noteLogins(fresh, enforcing)}

	// hadGap ends up true if, since the last Sync, each of the two files was modified by someone else or could not be
	// written. The PAM module may then have had no correct list, so any blocked key may have logged in.
	hadGap := true
	for i, f := range l.files {
		hadFailed := f.failed
		var wasChanged bool
		var err error
		if i == 0 {
			wasChanged, err = l.syncFile(f)
			l.markRunListCurrent(err == nil)
		} else {
			wasChanged, err = l.disk.Wait(func() (bool, error) { return l.syncFile(f) })
		}
		hadGap = hadGap && (wasChanged || hadFailed)
		f.failed = err != nil
		errs = append(errs, err)
	}

	if hadGap {
		fresh = l.keys()
	}
	err := errors.Join(append(errs, l.noteLogins(fresh, enforcing), l.disk.Do(l.writeCount))...)

	l.mu.Lock()
	defer l.mu.Unlock()
	if errors.Is(err, storage.ErrHung) && len(l.blocked) == 0 {
		return // no key is blocked, so nothing is lost; the hung disk is reported as a separate finding
	}
	if err != nil && l.unwritten == nil {
		l.config.Log.Error("cannot save the list of blocked keys; trying again", "error", err)
	}
	l.unwritten = err
}

// currentName is an empty marker file in RunDir. It exists while the list of blocked keys in RunDir is up to date, so
// that the PAM module need not read the copy on a disk that may hang.
const currentName = listName + "-current"

// markRunListCurrent creates or removes the marker file that says the list in RunDir is up to date. It ignores errors:
// if the marker is missing, the PAM module just reads the list on disk too.
func (l *List) markRunListCurrent(isCurrent bool) {
	path := filepath.Join(l.config.RunDir, currentName)
	if _, err := os.Lstat(path); isCurrent && err != nil {
		_ = os.WriteFile(path, nil, 0o600)
	} else if !isCurrent {
		_ = os.Remove(path)
	}
}

// dropUnblockable unblocks the keys that the policy now lists as a custodian's key or a CA key, because such keys
// cannot be blocked.
func (l *List) dropUnblockable(doc *policy.Document) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range broker.Unblockable(doc) {
		if _, isBlocked := l.blocked[key]; isBlocked {
			l.config.Log.Warn("unblocked a key because the policy now lists it as a custodian's key or a CA key", "key", key.Fingerprint())
			l.remove(key)
		}
	}
}

func (l *List) keys() []statement.Key {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.blocked))
}

// syncFile brings one copy of the list up to date, and reports whether another process had modified it.
func (l *List) syncFile(f *listFile) (wasChanged bool, err error) {
	info, _ := os.Lstat(f.path) // info is nil if the file is missing
	wasChanged = f.changes != 0 && !isSameVersion(info, f.seen)

	l.mu.Lock()
	changes := l.changes
	text := []byte(nil)
	isDue := wasChanged || f.changes != changes
	if isDue {
		text = formatList(l.blocked)
	}
	l.mu.Unlock()
	if !isDue {
		return false, nil
	}

	if len(text) > 0 && bytes.Equal(readRegular(f.path), text) {
		f.seen = info
		f.changes = changes
		return false, nil
	}

	if wasChanged {
		l.noteRepair(f)
	}
	f.changes = 0
	if err := replace(f.path, info, text); err != nil {
		return wasChanged, err
	}

	f.seen, _ = os.Lstat(f.path)
	f.changes = changes
	return wasChanged, nil
}

func isSameVersion(a, b fs.FileInfo) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

// replace writes a list over whatever is at its path.
func replace(path string, there fs.FileInfo, text []byte) error {
	if there != nil && (there.IsDir() || len(text) == 0) {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	if len(text) == 0 {
		return nil
	}
	return atomicfile.Write(path, text, 0o600)
}

func (l *List) noteRepair(f *listFile) {
	l.config.Log.Error("the list of blocked keys is missing or was changed; restoring it", "file", f.path)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.repaired = f.path
	l.repairedAt = l.config.Clock.Boot()
}

// writeCount saves the number of blocked keys, so that the next agent can tell whether keys have gone missing from the
// list. If some are missing now, it keeps the old number, so that a restart does not hide the loss.
func (l *List) writeCount() error {
	l.mu.Lock()
	count := len(l.blocked)
	isComplete := l.lost == 0
	l.mu.Unlock()
	if count == l.count || !isComplete {
		return nil
	}
	err := atomicfile.Write(l.config.CountFile, fmt.Appendf(nil, "%d\n", count), 0o600)
	if err == nil {
		l.count = count
	}
	return err
}
