// Package sudolog reads the log in which sudo records, in JSON, the commands that it ran or refused under grants.
//
// pam/report turns its entries into reports. Log.Take moves the entries out of the log, which it empties. They describe
// what sudo has already decided, and are not used to allow or refuse a command. pam/sudoers writes the lines that make
// sudo keep this log. It has one file.
package sudolog

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

// Log is the file in which sudo logs, in JSON, the commands that users run under grants. The sudoers file of each grant
// names it. Only root reads or writes it.
type Log struct {
	Path  string // sudo appends here, under a lock
	Taken string // the file for text that Take moved out of Path and that is not reported yet
}

// maxTaken is how many bytes of sudo's log are read at once. The rest is dropped, and Take returns how much that was.
const maxTaken = 16 << 20

// Take moves the content of sudo's log to the file l.Taken, and returns that text. Further calls return the same text
// until RemoveTaken is called, even if the agent restarts in between.
//
// If sudo has the log locked, Take returns nothing, and a later call gets the text. If the log is longer than maxTaken,
// the rest is dropped, and "lost" is the number of dropped bytes.
func (l Log) Take() (text []byte, lost int64, err error) {
	switch text, err = os.ReadFile(l.Taken); {
	case err == nil:
		return text, 0, nil // an earlier Take already moved the text, perhaps in an agent that was killed
	case !errors.Is(err, os.ErrNotExist):
		return nil, 0, err
	}

	f, err := os.OpenFile(l.Path, os.O_RDWR|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if errors.Is(err, os.ErrNotExist) {
		return nil, 0, nil
	}
	if err != nil {
		return nil, 0, err
	}
	defer f.Close() // this releases the lock

	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return nil, 0, err
	}
	if !info.Mode().IsRegular() {
		return nil, 0, fmt.Errorf("sudo's log %s is not a regular file", l.Path)
	}

	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
		if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
			return nil, 0, nil
		}
		return nil, 0, fmt.Errorf("%s: %w", l.Path, err)
	}
	if info, err = f.Stat(); err != nil {
		return nil, 0, err
	}

	if text, err = io.ReadAll(io.LimitReader(f, maxTaken)); err != nil {
		return nil, 0, err
	}
	if err := atomicfile.WriteNoSync(l.Taken, text); err != nil { // the text stays in the log for the next try
		return nil, 0, err
	}
	return text, max(0, info.Size()-int64(len(text))), f.Truncate(0)
}

// Peek returns up to limit bytes of what sudo has written since Take, and leaves them in the log. The last entry may be torn.
func (l Log) Peek(limit int) []byte {
	f, err := os.OpenFile(l.Path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil // Take reports the error
	}
	defer f.Close()
	text, _ := io.ReadAll(io.NewSectionReader(f, 0, int64(limit)))
	return text
}

// Restore puts back log text from a backup, so that the next call of Take returns it. Call it only if IsEmpty is true,
// because it overwrites l.Taken.
func (l Log) Restore(text []byte) error { return atomicfile.WriteNoSync(l.Taken, text) }

// IsEmpty reports whether Take would find nothing.
func (l Log) IsEmpty() bool {
	for _, path := range []string{l.Path, l.Taken} {
		if info, err := os.Lstat(path); err == nil && info.Size() > 0 {
			return false
		}
	}
	return true
}

// HasSpace reports whether the log's file system has space for more lines.
func (l Log) HasSpace() bool {
	var st unix.Statfs_t
	return unix.Statfs(filepath.Dir(l.Path), &st) == nil && (st.Blocks == 0 || st.Bfree > 0)
}

// RemoveTaken removes the file Taken. Call it only after the reports of its entries are saved.
func (l Log) RemoveTaken() error { return atomicfile.RemoveNoSync(l.Taken) }

// Entry is one entry of sudo's log.
type Entry struct {
	Accepted    bool      // sudo allowed the command
	Reason      string    // why sudo refused the command
	Caller      string    // who ran sudo
	RunAs       string    // the account that the command runs as
	Started     time.Time // when sudo started
	Logged      time.Time // when sudo wrote the entry
	Command     string    // escaped, in one line; it begins with "sudo -g GROUP" if the run chose a group
	Argv        string    // the command's arguments as typed, each between two NULs
	Terminal    string
	SudoCommand string // $SUDO_COMMAND, which sub-commands inherit
}

// jsonEntry is the part of an entry that is read. The environment may hold secrets, and is not kept.
type jsonEntry struct {
	Reason  string   `json:"reason"`
	Logged  jsonTime `json:"server_time"`
	Asked   jsonTime `json:"submit_time"`
	By      string   `json:"submituser"`
	As      string   `json:"runuser"`
	Group   string   `json:"rungroup"` // only with sudo -g
	Command string   `json:"command"`
	Args    []string `json:"runargv"`
	Env     []string `json:"runenv"`
	TTY     string   `json:"ttyname"`
}

type jsonTime struct {
	Seconds     int64 `json:"seconds"`
	Nanoseconds int64 `json:"nanoseconds"`
}

func (t jsonTime) time() time.Time { return time.Unix(t.Seconds, t.Nanoseconds) }

// Parse reads the entries of sudo's log. Before 1.9.17, the log is a single JSON object with duplicate keys, such as
// "accept". Later versions write a separate object for each entry.
//
// Parse skips warnings and unknown kinds of entries. At invalid text, it returns the entries so far together with an
// error.
func Parse(text []byte) ([]Entry, error) {
	d := jsontext.NewDecoder(bytes.NewReader(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	var entries []Entry
	for {
		token, err := d.ReadToken()
		switch {
		case errors.Is(err, io.EOF):
			return entries, nil
		case err != nil:
			return entries, fmt.Errorf("sudo's log: %w", err)
		case token.Kind() == '{', token.Kind() == '}':
			continue
		case token.Kind() != '"' || d.StackDepth() != 1:
			return entries, fmt.Errorf("sudo's log has %s where the name of an event should be", token)
		}

		kind := token.String()
		var e jsonEntry
		if err := json.UnmarshalDecode(d, &e, json.RejectUnknownMembers(false)); err != nil {
			return entries, fmt.Errorf("sudo's log, %s: %w", kind, err)
		}
		if kind == "accept" || kind == "reject" || (kind == "alert" && !isFault(e.Reason)) {
			entries = append(entries, e.entry(kind == "accept"))
		}
	}
}

// isFault reports whether an "alert" entry in sudo's log describes a problem on the host, such as an unwritable I/O
// log. sudo still runs the command after such an alert. Every other alert means that sudo refused the command, and is
// the only entry for that refusal.
//
// It looks only at the start of the reason, because the end can contain text that sudo's caller chose.
func isFault(reason string) bool {
	return strings.HasPrefix(reason, "unable to ") || strings.HasPrefix(reason, "/")
}

func (e jsonEntry) entry(ran bool) Entry {
	words := []string{e.Command}
	if e.Group != "" {
		words = []string{"sudo", "-g", e.Group, e.Command}
	}
	if len(e.Args) > 1 {
		words = append(words, e.Args[1:]...)
	}
	if e.Asked.Seconds == 0 { // sudo refused before it set the submit time, as with requiretty
		e.Asked = e.Logged
	}

	inherited := ""
	for _, variable := range e.Env {
		if value, is := strings.CutPrefix(variable, "SUDO_COMMAND="); is {
			inherited = text.Shorten(value, text.MaxCommandLine)
		}
	}
	return Entry{Accepted: ran, Reason: text.Shorten(e.Reason, statement.MaxReason), Caller: e.By, RunAs: e.As,
		Started: e.Asked.time(), Logged: e.Logged.time(), Command: text.CommandLine(words),
		Argv: "\x00" + strings.Join(e.Args, "\x00") + "\x00", Terminal: e.TTY, SudoCommand: inherited}
}

// IsSubCommandOf reports whether log entry e is for a program that the command in entry run started. sudo logs such
// programs if the log_subcmds option is set.
//
// sudo 1.9.13 gives both entries the same start time. sudo 1.9.16 does not, so we also compare the SUDO_COMMAND
// environment variable, which the program inherits. If the program's environment lacks that variable, we accept a run
// that was logged less than a minute before e.
func (e Entry) IsSubCommandOf(run Entry) bool {
	cleared := e.SudoCommand == "" && e.Logged.Sub(run.Logged) < time.Minute
	inherits := run.SudoCommand != "" && (cleared || e.SudoCommand == run.SudoCommand)
	return e.Caller == run.Caller && e.RunAs == run.RunAs && e.Logged.After(run.Logged) &&
		(e.Started.Equal(run.Started) || (inherits && e.Terminal == run.Terminal && e.Command != run.Command))
}
