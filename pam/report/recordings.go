package report

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"pim-ssh/broker/statement"
)

// recordingNumber parses the sequence number of one of sudo's I/O logs. sudo counts in base 36, so 00000Z is followed
// by 000010. It also accepts the log's directory name, such as 00/00/10.
func recordingNumber(text string) (uint64, error) {
	return strconv.ParseUint(strings.ReplaceAll(strings.TrimSpace(text), "/", ""), 36, 63)
}

// recordingDirs returns the directories of sudo's recordings with numbers in (after, last]. If last is 0, there is no
// upper limit.
func (f BreakglassFiles) recordingDirs(after, last uint64) (dirs []string, err error) {
	err = filepath.WalkDir(f.Recordings, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() != "log" {
			return err
		}
		dir := filepath.Dir(path)
		number, odd := recordingNumber(strings.TrimPrefix(dir, f.Recordings))
		if odd == nil && number > after && (last == 0 || number <= last) {
			dirs = append(dirs, dir)
		}
		return nil
	})
	return dirs, err
}

// recordings returns a report item with the directory and hash of each of sudo's I/O logs whose number n satisfies
// after < n <= last. If last is 0, it goes up to the newest log.
//
// To reproduce a hash, run `cat DIRECTORY/* | sha256sum`.
func (f BreakglassFiles) recordings(after, last uint64) []string {
	if last == 0 {
		text, _ := os.ReadFile(filepath.Join(f.Recordings, "seq"))
		last, _ = recordingNumber(string(text))
	}

	var items []string
	dirs, err := f.recordingDirs(after, last)
	for _, dir := range dirs {
		sum, unread := hashAll(dir)
		items = append(items, statement.ItemRecording+dir+": "+sum)
		err = cmp.Or(err, unread)
	}

	missing := uint64(0)
	if last > after {
		missing = last - after - uint64(len(items))
	}
	if last < after || missing > 0 || (err != nil && !os.IsNotExist(err)) {
		items = append(items, fmt.Sprintf("%ssome of sudo's recordings were removed from %s, or cannot be read",
			statement.ItemMissing, f.Recordings))
	}
	if more := len(items) - statement.MaxItems; more > 0 {
		items = append(items[:statement.MaxItems-1], fmt.Sprintf("%s%d more recordings, in %s",
			statement.ItemMissing, more+1, f.Recordings))
	}
	return items
}

func hashAll(dir string) (string, error) {
	files, err := os.ReadDir(dir) // sorted by name
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	for _, file := range files {
		if err := addFile(sum, filepath.Join(dir, file.Name())); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}

func addFile(to io.Writer, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = io.Copy(to, file)
	return err
}
