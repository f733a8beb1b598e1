package cli

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/broker/invite"
)

// SavedLines are the lines of one kind that host add has printed, by the name of their host or pool. They let a repeated
// command print the same line, and tell ssh which hosts are about to join. Only the user can read them.
type SavedLines struct{ dir string }

// SavedLines returns the saved lines for hosts, or for pools.
func (e *Env) SavedLines(kind invite.Kind) (SavedLines, error) {
	state, err := e.StateDir()
	if err != nil {
		return SavedLines{}, err
	}
	return SavedLines{filepath.Join(state, string(kind)+"-lines")}, nil
}

// AddressKey returns a further name for a host's line, because ssh has replaced an alias with its address by the time it
// runs pim-ssh. It is still an address, but never the name of a host.
func AddressKey(address string) string {
	host, port := hostaddr.Split(address)
	return "[" + host + "]:" + port
}

// path replaces the colons of an address, which Windows does not allow in a file's name.
func (s SavedLines) path(name string) string {
	return filepath.Join(s.dir, strings.ReplaceAll(name, ":", "+"))
}

// Load returns the line that was saved under a name. A damaged file counts as none.
func (s SavedLines) Load(name string) (invite.Line, bool) {
	data, _ := os.ReadFile(s.path(name))
	line, err := invite.Parse(string(data))
	return line, err == nil
}

// Save saves a line under a name.
func (s SavedLines) Save(name string, line invite.Line) error {
	return WriteFile(s.path(name), []byte(line.Text()+"\n"), 0o600)
}

// Forget deletes a line that has been used or has expired.
func (s SavedLines) Forget(name string) {
	_ = atomicfile.RemoveNoSync(s.path(name)) // such a line opens nothing
}

// Names returns the names under which lines are saved.
func (s SavedLines) Names() (names []string) {
	files, _ := os.ReadDir(s.dir) // missing before the first line
	for _, file := range files {
		if !atomicfile.IsTemporary(file.Name()) {
			names = append(names, strings.ReplaceAll(file.Name(), "+", ":"))
		}
	}
	return names
}

// ChangedAt returns when Names may have changed last; zero before the first line.
func (s SavedLines) ChangedAt() time.Time {
	info, err := os.Stat(s.dir)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}
