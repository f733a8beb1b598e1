package privileges

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/pam/system"
)

// scanner reads the machine's files to build one Snapshot.
type scanner struct {
	Machine
	states    map[string]State
	stalls    stalls
	leftOut   []string
	setuid    map[string][]string // the first setuid files by name that root does not own, keyed by "UID:GID"
	unreached []string            // what the limits of files and time left out, for Snapshot.Skipped
	stoppedIn []string            // the same, as fewer directories
}

func (m Machine) newScanner() *scanner {
	return &scanner{Machine: m, states: map[string]State{}, setuid: map[string][]string{}, stalls: stalls{limit: m.Limits.Stall}}
}

// path prefixes a path on the scanned machine with m.Root. machinePath is the inverse.
func (m Machine) path(path string) string { return filepath.Join(m.Root, path) }
func (m Machine) machinePath(path string) string {
	return validText("/" + strings.TrimPrefix(strings.TrimPrefix(path, filepath.Clean(m.Root)), "/"))
}

// validText escapes a file name that is not UTF-8, because a snapshot with such a name could not be saved as JSON.
func validText(name string) string {
	if utf8.ValidString(name) {
		return name
	}
	return hostprivileges.Escape(name)
}

// maxLeftOut limits the lines in Snapshot.LeftOut. It applies separately to unreadable paths and to paths that hang.
const maxLeftOut = 20

func (s *scanner) omit(format string, args ...any) {
	if text := hostprivileges.Escape(fmt.Sprintf(format, args...)); len(s.leftOut) < maxLeftOut {
		s.leftOut = lists.AppendNew(s.leftOut, text)
	}
}

// These limit the files below each watched path, and below each one in a home directory, such as .config/systemd/user.
const (
	maxWatchedFiles = 20_000
	maxHomeFiles    = 500
)

// paths walks each path that matches the glob pattern, and adds its files and symlinks to the snapshot. The argument
// "most" limits how many files it reads.
func (s *scanner) paths(ctx context.Context, kind Kind, pattern string, most int) {
	pattern = s.path(pattern)
	found, _ := s.stalls.guarded(pattern, func() ([]string, error) { return filepath.Glob(pattern) }) // the patterns are valid
	w := walk{s, func(path string, entry fs.DirEntry, _ *zone) bool {
		if !s.isTemporary(path) && !s.isRuntimesOwn(path, entry) {
			s.add(kind, path)
		}
		return true
	}}
	s.noteUnfinished(w.run(ctx, most, found...), "")
}

func (s *scanner) isTemporary(path string) bool {
	name := s.machinePath(path)
	if grant := grantFiles.FindStringSubmatch(name); grant != nil {
		_, err := os.Lstat(s.path("/run/pim-ssh/open/" + grant[1] + ".json"))
		return err == nil
	}
	return slices.ContainsFunc(temporaryUnits, func(pattern string) bool {
		match, _ := filepath.Match(pattern, name) // the patterns are valid
		return match
	})
}

// dropEndedGrants removes grants' sudoers files and systemd units from the snapshot, if they were deleted after the
// scan read them.
//
// The scan normally skips these files, but only while the grant is listed in /run/pim-ssh/open. When a grant ends, the
// unit that ends it exists a moment longer than that entry. A scan in that moment would otherwise report the unit as
// new.
func (s *scanner) dropEndedGrants() {
	for name := range s.states {
		if !grantFiles.MatchString(name) {
			continue
		}
		if filecheck.IsMissing(s.path(name)) {
			delete(s.states, name)
		}
	}
}

// add reads the state of one path into the snapshot.
func (s *scanner) add(kind Kind, path string) {
	state, err := s.stalls.guarded(path, func() (State, error) { return s.stateOf(kind, path) })
	if err != nil && !errors.Is(err, errStalled) {
		s.omit("%s: %v", s.machinePath(path), err)
	}
	if state.Mark != "" {
		s.states[s.machinePath(path)] = state
	}
}

// stateOf returns the state of a path, or the zero State if it is missing. State.Mark is a hash of the mode, the owner,
// a file's content and a symlink's target. If the content cannot be read, it is left out of the hash, and the error
// says why.
func (m Machine) stateOf(kind Kind, path string) (_ State, unread error) {
	info, err := os.Lstat(path)
	if err != nil {
		return State{}, nil
	}

	mark := sha256.New()
	fmt.Fprintln(mark, modeAndOwner(info))
	access := accessOf(info)
	detail := access.String()
	switch {
	case info.Mode()&fs.ModeSymlink != 0:
		target, _ := os.Readlink(path)
		fmt.Fprintln(mark, target)
		access = Access{}
		detail = "link to " + validText(target)
		if to, err := os.Stat(path); err == nil && to.Mode().IsRegular() {
			unread = m.content(mark, path, to)
		}
	case info.Mode().IsRegular():
		unread = m.content(mark, path, info)
	}

	return State{Kind: kind, Mark: hex.EncodeToString(mark.Sum(nil)[:12]), Detail: detail, Access: access}, unread
}

// content writes a file's content to the hash. For a large file it writes the size and timestamps instead.
func (m Machine) content(mark io.Writer, path string, info fs.FileInfo) error {
	if info.Size() > m.Limits.Bytes {
		fmt.Fprintln(mark, sizeAndTimes(info))
		return nil
	}
	f, _, err := openFile(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, _ = io.Copy(mark, io.LimitReader(f, m.Limits.Bytes)) // a failed read just gives a different hash
	return nil
}

// openFile is like system.OpenRegular, but its errors omit the path, because callers report it without m.Root.
func openFile(path string) (*os.File, fs.FileInfo, error) {
	f, info, err := system.OpenRegular(path)
	if inner, is := errors.AsType[*fs.PathError](err); is {
		err = inner.Err
	}
	return f, info, err
}

// modeAndOwner formats a file's mode, uid and gid as text. For a device file, it adds the device number.
func modeAndOwner(info fs.FileInfo) string {
	access := accessOf(info)
	text := fmt.Sprint(info.Mode(), access.UID, access.GID)
	if info.Mode()&fs.ModeDevice != 0 {
		text += fmt.Sprint(" ", deviceNumber(info))
	}
	return text
}

func sizeAndTimes(info fs.FileInfo) string {
	st, _ := info.Sys().(*syscall.Stat_t) // always this type on Linux
	return fmt.Sprint(info.Size(), st.Mtim, st.Ctim)
}

func accessOf(info fs.FileInfo) Access {
	st, _ := info.Sys().(*syscall.Stat_t) // always this type on Linux
	return Access{IsKnown: true, Mode: st.Mode & 0o7777, UID: st.Uid, GID: st.Gid}
}

// homes adds files from home directories to the snapshot. It adds the authorized_keys files of every account. For root
// and the accounts that require a grant, it adds the shell startup files too. It returns the value for Snapshot.Homes.
func (s *scanner) homes(ctx context.Context, accounts []system.Account) []string {
	grantOnly := []string{}
	seen := map[string]bool{}
	for _, a := range accounts {
		if !strings.HasPrefix(a.Home, "/") || a.Home == "/" {
			continue
		}

		files := keyFiles
		if a.UID == 0 || slices.Contains(s.GrantOnly, a.Name) {
			files = append(slices.Clone(keyFiles), startFiles...)
		}
		if a.UID != 0 && slices.Contains(s.GrantOnly, a.Name) {
			grantOnly = append(grantOnly, filepath.Clean(a.Home))
		}

		for _, file := range files {
			if path := filepath.Join(a.Home, file); !seen[path] {
				seen[path] = true
				s.paths(ctx, homeKind(file), path, maxHomeFiles)
			}
		}
	}
	return grantOnly
}

func homeKind(file string) Kind {
	if slices.Contains(keyFiles, file) {
		return "keys"
	}
	return startFile
}
