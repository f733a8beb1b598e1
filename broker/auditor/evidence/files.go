package evidence

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
)

// Fault says what is wrong with one file. Both strings are untrusted, so escape them before printing.
type Fault struct {
	File string `json:"file"`
	Why  string `json:"why"`
}

// Damage is the error for an evidence folder that was altered, or that no auditor of this deployment signed. It lists
// the files at fault.
type Damage struct {
	Faults    []Fault
	IsForeign bool // the folder's manifest names another deployment; Faults then lists nothing else
}

func (d *Damage) Error() string {
	text := d.Faults[0].File + ": " + d.Faults[0].Why
	if len(d.Faults) > 1 {
		text += fmt.Sprintf(" (and %d more)", len(d.Faults)-1)
	}
	return text
}

// files reads the files of an evidence folder. It opens only regular files, and remembers the first fault of each file.
type files struct {
	fs      fs.FS
	present map[string]bool
	ignored []string
	sums    sums
	used    map[string]bool
	held    int64
	faults  map[string]string
}

func (f *files) fault(name, format string, args ...any) {
	if _, has := f.faults[name]; !has && len(f.faults) < maxFaults {
		f.faults[name] = fmt.Sprintf(format, args...)
	}
}

func (f *files) damage() *Damage {
	if len(f.faults) == 0 {
		return nil
	}
	d := &Damage{}
	for _, name := range lists.SortedKeys(f.faults) {
		d.Faults = append(d.Faults, Fault{asText(name), asText(f.faults[name])})
	}
	return d
}

// asText replaces invalid UTF-8, which cannot be encoded as JSON.
func asText(name string) string { return strings.ToValidUTF8(name, "\ufffd") }

// isDesktopMetadata reports whether macOS or Windows may have added a file when somebody looked at the folder or copied it.
func isDesktopMetadata(entry fs.DirEntry) bool {
	name := entry.Name()
	if entry.IsDir() {
		return name == "__MACOSX"
	}
	return entry.Type().IsRegular() && (name == ".DS_Store" || strings.HasPrefix(name, "._") ||
		strings.EqualFold(name, "Thumbs.db") || strings.EqualFold(name, "desktop.ini") ||
		strings.HasSuffix(name, ":Zone.Identifier"))
}

// list notes the files in a directory. It descends only into the subdirectories that the format defines.
func (f *files) list(dir string) error {
	file, err := f.fs.Open(dir)
	if err != nil {
		return err
	}
	defer file.Close()
	entries, isDir := file.(fs.ReadDirFile)
	if !isDir {
		return errors.New("it is not a directory")
	}

	for seen := 0; ; {
		some, err := entries.ReadDir(1024)
		seen += len(some)
		if seen > 2*maxFiles { // macOS may add a "._" file for each file
			return fmt.Errorf("it has more than %d files", 2*maxFiles)
		}
		for _, entry := range some {
			f.note(path.Join(dir, entry.Name()), entry)
		}
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

func (f *files) note(name string, entry fs.DirEntry) {
	switch {
	case isDesktopMetadata(entry):
		f.ignored = append(f.ignored, asText(name))
	case entry.Type().IsRegular():
		f.present[name] = true
	case !entry.IsDir():
		f.fault(name, "it is a link or a device, and was not read")
	case !slices.Contains(directories, name):
		f.fault(name, "this directory was added")
	default:
		if err := f.list(name); err != nil {
			f.fault(name, "it cannot be read: %v", err)
		}
	}
}

// copy copies a file, up to the given size limit in bytes, and reports whether it succeeded.
func (f *files) copy(to io.Writer, name string, limit int64) bool {
	if !f.present[name] {
		f.fault(name, "it is missing")
		return false
	}

	file, err := f.fs.Open(name)
	if err != nil {
		f.fault(name, "it cannot be read: %v", err)
		return false
	}
	defer file.Close()

	info, err := file.Stat()
	if err == nil && (!info.Mode().IsRegular() || info.Size() > limit) {
		f.fault(name, "it was altered: it has %d bytes, and the limit is %d", info.Size(), limit)
		return false
	}
	if err == nil {
		_, err = io.CopyN(to, file, info.Size())
	}
	if err != nil {
		f.fault(name, "it cannot be read: %v", err)
	}
	return err == nil
}

// readUnlisted reads a file without comparing it with SHA256SUMS. On failure it records a fault and returns false.
func (f *files) readUnlisted(name string, limit int64) ([]byte, bool) {
	f.used[name] = true
	if f.held > maxHeld {
		f.fault(".", "it contains more than %d bytes apart from its recordings", maxHeld)
		return nil, false
	}
	var data bytes.Buffer
	read := f.copy(&data, name, limit)
	f.held += int64(data.Len())
	return data.Bytes(), read
}

// read reads a file, and checks its hash against SHA256SUMS. The hash is computed from the very bytes that are
// returned.
func (f *files) read(name string, limit int64) ([]byte, bool) {
	data, read := f.readUnlisted(name, limit)
	return data, read && f.compare(name, statement.HashOf(data))
}

func (f *files) compare(name string, hash statement.Hash) bool {
	listed, is := f.sums[name]
	switch {
	case !is:
		f.fault(name, "it was added: %s does not list it", fileSums)
	case listed != hash:
		f.fault(name, "it was altered, or comes from another folder: its SHA-256 hash does not match %s", fileSums)
	}
	return is && listed == hash
}

// expect checks a file whose content can be computed from the folder's other files. The caller passes the computed
// content, whose hash must match the file's entry in SHA256SUMS.
func (f *files) expect(name string, data []byte) {
	f.used[name] = true
	if listed, is := f.sums[name]; !is {
		f.fault(name, "it is missing from %s", fileSums)
	} else if listed != statement.HashOf(data) {
		f.fault(name, "it was altered: it does not match the policy and the events")
	}
}

// compareAll compares the folder with the auditor's list.
func (f *files) compareAll(largest int64) {
	for _, name := range lists.SortedKeys(f.sums) {
		limit := largest
		if path.Dir(name) != "recordings" {
			limit = min(largest, maxList)
		}
		if hash := sha256.New(); f.copy(hash, name, limit) {
			f.compare(name, statement.Hash(hash.Sum(nil)))
		}
	}

	for _, name := range lists.SortedKeys(f.present) {
		if _, listed := f.sums[name]; !listed && !slices.Contains([]string{fileManifest, fileSignature, fileSums}, name) {
			f.fault(name, "it was added: %s does not list it", fileSums)
		}
	}
}
