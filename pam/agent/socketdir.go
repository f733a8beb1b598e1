package agent

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
)

// tmux and screen find their server by a socket that depends on the account alone. Under a shared account, one
// person's jobs would then run in another's server, and end with the other's window. So each grant has a directory
// here, and the PAM module points both programs to it (pam/module/socketdir.c).
//
// A grant and its extensions share one directory, which never moves, because tmux remembers its real path. Each
// grant's name is a hard link of one symbolic link to it. So the link count says how many grants still use it.
const socketsDir = "sockets"

func (a *Agent) socketDirOf(stem broker.Stem) string {
	return filepath.Join(a.config.RunDir, socketsDir, string(stem))
}

// makeSocketDir gives a grant the directory of the grant that it extends, or else a new one.
func (a *Agent) makeSocketDir(g broker.Grant) error {
	link := a.socketDirOf(g.Stem)
	if err := makeSearchableDir(filepath.Dir(link)); err != nil {
		return err
	}
	if g.Extends != "" && os.Link(a.socketDirOf(g.Extends.Stem()), link) == nil {
		return nil
	}
	if err := os.Symlink(string(g.Stem)+".d", link); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	dir, err := readSocketLink(link)
	if err != nil {
		return err
	}
	return makeSearchableDir(dir)
}

func makeSearchableDir(path string) error {
	if err := os.Mkdir(path, 0o711); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return os.Chmod(path, 0o711) // the agent's umask is 077
}

func readSocketLink(link string) (dir string, err error) {
	name, err := os.Readlink(link)
	return filepath.Join(filepath.Dir(link), name), err
}

// removeSocketDir removes a grant's link, and the directory with its last link. A failure delays no end.
func (a *Agent) removeSocketDir(stem broker.Stem) {
	link := a.socketDirOf(stem)
	var st unix.Stat_t
	dir, err := readSocketLink(link)
	if err == nil && unix.Lstat(link, &st) == nil && st.Nlink == 1 {
		err = os.RemoveAll(dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err = errors.Join(err, os.Remove(link)); err != nil {
		a.log.Warn("cannot remove the socket directory for tmux and screen", "grant", stem.Grant(), "error", err)
	}
}
