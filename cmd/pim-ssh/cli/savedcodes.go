package cli

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/protocol/invite"
)

// SavedJoinCodes stores the join codes that `pim-ssh host add` has printed, by name. There is one store for hosts and one
// for pools, and only the user can read the files.
//
// The codes are saved so that repeating the command prints the same code, and so that pim-ssh's ssh hook knows which
// hosts are about to join.
type SavedJoinCodes struct{ dir string }

// SavedJoinCodes returns the store of join codes for hosts or for pools.
func (e *Env) SavedJoinCodes(kind invite.Kind) (SavedJoinCodes, error) {
	dir, err := e.StatePath(string(kind) + "-lines")
	return SavedJoinCodes{dir}, err
}

// AddressKey converts a host's address to a SavedJoinCodes key of the form "[host]:port". The brackets keep the key from
// colliding with a host name.
//
// A join code is saved under the host's address as well as its name. That is because ssh resolves an alias first, and
// passes only the address to pim-ssh.
func AddressKey(address string) string {
	host, port := hostaddr.Split(address)
	return "[" + host + "]:" + port
}

// path returns the file for a name. It replaces colons, which Windows does not allow in file names.
func (s SavedJoinCodes) path(name string) string {
	return filepath.Join(s.dir, strings.ReplaceAll(name, ":", "+"))
}

// Load returns the join code saved under a name. It treats a damaged file as missing.
func (s SavedJoinCodes) Load(name string) (invite.Line, bool) {
	data, _ := os.ReadFile(s.path(name))
	line, err := invite.Parse(string(data))
	return line, err == nil
}

// Save saves a join code under a name.
func (s SavedJoinCodes) Save(name string, line invite.Line) error {
	return WriteFile(s.path(name), []byte(line.Text()+"\n"), 0o600)
}

// Forget deletes a join code that has been used or has expired.
func (s SavedJoinCodes) Forget(name string) {
	_ = atomicfile.RemoveNoSync(s.path(name)) // Ignore errors: a leftover join code is harmless once it is used or expired.
}

// Names returns the names under which join codes are saved.
func (s SavedJoinCodes) Names() (names []string) {
	files, _ := os.ReadDir(s.dir) // the directory does not exist until the first code is saved
	for _, file := range files {
		if !atomicfile.IsTemporary(file.Name()) {
			names = append(names, strings.ReplaceAll(file.Name(), "+", ":"))
		}
	}
	return names
}

// ChangedAt returns the last time that the result of Names may have changed, or zero if no code was ever saved.
func (s SavedJoinCodes) ChangedAt() time.Time {
	info, err := os.Stat(s.dir)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}
