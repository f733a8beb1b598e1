package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
)

// tmux and screen find their server by a socket that depends on the account alone. Under a shared account, one
// person's jobs would then run in another's server, and end with the other's window. So each grant has a directory
// here, and the PAM module points both programs to it (pam/module/socketdir.c).
const socketsDir = "sockets"

func (a *Agent) socketDirOf(stem broker.Stem) string {
	return filepath.Join(a.RunDir, socketsDir, string(stem))
}

// makeSocketDir makes a grant's directory. An extension takes over the directory of the grant that it extends, and
// leaves a link under the old name: logins under either find the servers that run already.
func (a *Agent) makeSocketDir(g broker.Grant) error {
	dir := a.socketDirOf(g.Stem)
	if _, err := os.Lstat(dir); err == nil {
		return nil
	}
	if g.Extends != "" {
		if info, err := os.Lstat(a.socketDirOf(g.Extends.Stem())); err == nil && info.IsDir() {
			return takeOver(a.socketDirOf(g.Extends.Stem()), dir)
		}
	}
	for _, path := range []string{filepath.Dir(dir), dir} {
		if err := os.Mkdir(path, 0o711); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		if err := os.Chmod(path, 0o711); err != nil { // the agent's umask is 077
			return err
		}
	}
	return nil
}

// takeOver renames a directory and leaves a link to it, in one step.
func takeOver(old, dir string) error {
	if err := os.Symlink(filepath.Base(dir), dir); err != nil {
		return err
	}
	if err := unix.Renameat2(unix.AT_FDCWD, old, unix.AT_FDCWD, dir, unix.RENAME_EXCHANGE); err != nil {
		return errors.Join(fmt.Errorf("exchange %s and %s: %w", old, dir, err), os.Remove(dir))
	}
	return nil
}

// removeSocketDir removes a grant's directory. A failure delays no end.
func (a *Agent) removeSocketDir(stem broker.Stem) {
	if err := os.RemoveAll(a.socketDirOf(stem)); err != nil {
		a.Log.Warn("cannot remove the directory for tmux and screen", "grant", stem.Grant(), "error", err)
	}
}
