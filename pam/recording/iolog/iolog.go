// Package iolog converts one of sudo's I/O logs into the events of a session recording, even while sudo is still
// writing it.
//
// A log is a directory. log.json describes the command, one file for each stream holds its bytes, and each line of the
// timing file says which stream produced how many bytes, and when: see "I/O LOG FILES" in sudoers(5). The log must not
// be compressed. The package never reads the file of terminal input (ttyin), and never changes a log.
package iolog

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"pim-ssh/broker/protocol/recording"
)

// Reader reads one log. It opens files when it needs them.
type Reader struct {
	dir     string
	files   map[string]*os.File
	timing  *bufio.Reader
	partial []byte // the start of a line that sudo has not finished
	entry   Entry  // the current timing line; entry.Bytes is how much Next has yet to return
	at      time.Duration
}

// NewReader returns a reader of the log in dir, from its start.
func NewReader(dir string) *Reader { return &Reader{dir: dir, files: map[string]*os.File{}} }

// Begin returns the command and the terminal that the log was made for.
func (r *Reader) Begin() (recording.Begin, error) {
	info, err := ReadInfo(r.dir)
	return info.Begin(), err
}

// Complete reports whether sudo has closed the log. An io.EOF from Next is final only if Complete returned true before
// that call. A sudo that was killed never closes its log.
func (r *Reader) Complete() bool {
	info, err := os.Stat(filepath.Join(r.dir, "timing"))
	return err == nil && info.Mode()&0o222 == 0
}

// Next returns the next output, input or resize. It returns io.EOF if the log has nothing more for now. After any other
// error the rest of the log cannot be read. Every reader of a log returns the same events.
func (r *Reader) Next() (recording.Event, error) {
	for r.entry.Bytes == 0 {
		line, err := r.readLine()
		if err != nil {
			return recording.Event{}, err
		}
		if r.entry, err = ParseEntry(line); err != nil {
			return recording.Event{}, fmt.Errorf("%s: %w", r.dir, err)
		}
		r.at += r.entry.Delay
		if r.entry.Size != "" {
			return recording.Event{Kind: recording.KindResize, At: r.at.Truncate(time.Millisecond), Data: []byte(r.entry.Size)}, nil
		}
	}

	f, err := r.open(r.entry.File)
	if err != nil {
		return recording.Event{}, err
	}
	data := make([]byte, min(r.entry.Bytes, recording.MaxData))
	if _, err := io.ReadFull(f, data); err != nil {
		// sudo writes the bytes before their timing line, so missing bytes mean damage and must not be returned as
		// io.EOF.
		return recording.Event{}, fmt.Errorf("%s is shorter than the timing file says: %v", f.Name(), err)
	}
	r.entry.Bytes -= len(data)
	return recording.Event{Kind: r.entry.Kind, At: r.at.Truncate(time.Millisecond), Data: data}, nil
}

// Close closes the files.
func (r *Reader) Close() {
	for _, f := range r.files {
		f.Close()
	}
}

const maxLine = 1024 // the maximum length of a line in the timing file, as in sudo itself

func (r *Reader) readLine() (string, error) {
	if r.timing == nil {
		f, err := r.open("timing")
		if errors.Is(err, os.ErrNotExist) {
			return "", io.EOF // sudo creates the directory before the files
		}
		if err != nil {
			return "", err
		}
		r.timing = bufio.NewReader(f)
	}

	more, err := r.timing.ReadSlice('\n')
	r.partial = append(r.partial, more...)
	if len(r.partial) > maxLine {
		return "", fmt.Errorf("%s: the timing file has a line of more than %d bytes", r.dir, maxLine)
	}
	if err != nil {
		return "", err
	}
	line := string(r.partial)
	r.partial = r.partial[:0]
	return line, nil
}

func (r *Reader) open(name string) (*os.File, error) {
	if r.files[name] == nil {
		f, err := os.Open(filepath.Join(r.dir, name))
		if err != nil {
			return nil, err
		}
		r.files[name] = f
	}
	return r.files[name], nil
}
