package enforce

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
)

// keyDir is a root-owned directory with one authorized_keys file per account. It is removed when it has no files.
type keyDir struct {
	path   string
	files  map[statement.Account]string
	source string // where the keys come from, for messages
}

func (h Host) exemptKeys() keyDir {
	return keyDir{configfiles.ExemptKeysDir, h.ExemptKeyFiles(), "exempt_keys in host.yaml"}
}

// write writes d.files to the directory, and removes all other files from it.
func (d keyDir) write() error { return errors.Join(d.prune(), d.add()) }

// add writes the files. They are world-readable, because sshd reads them as the account that logs in.
func (d keyDir) add() error {
	if len(d.files) == 0 {
		return nil
	}
	var errs []error
	for account, text := range d.files {
		errs = append(errs, WriteFile(filepath.Join(d.path, string(account)), text, 0o644))
	}
	return errors.Join(append(errs, os.Chmod(d.path, 0o755))...) // override root's umask
}

// prune removes everything from the directory that is not in d.files.
func (d keyDir) prune() error {
	if len(d.files) == 0 {
		return os.RemoveAll(d.path)
	}
	others, err := d.others()
	errs := []error{err}
	for _, path := range others {
		errs = append(errs, os.RemoveAll(path))
	}
	return errors.Join(errs...)
}

// pruneAfter removes obsolete key files, but only if sshd was reloaded successfully (reloadErr is nil). Otherwise sshd
// still has its old configuration, under which these files may be an account's only authorized keys.
func (d keyDir) pruneAfter(reloadErr error) error {
	if reloadErr != nil {
		return reloadErr
	}
	return d.prune()
}

// others returns the paths in the directory that are not in d.files.
func (d keyDir) others() ([]string, error) {
	entries, err := os.ReadDir(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var others []string
	for _, e := range entries {
		if d.files[statement.Account(e.Name())] == "" {
			others = append(others, filepath.Join(d.path, e.Name()))
		}
	}
	return others, err
}

// verify checks that the directory contains exactly the files in d.files.
func (d keyDir) verify() []finding.Finding {
	wrong, err := d.others()
	if err != nil {
		return finding.CannotRead(d.path, err)
	}
	for _, account := range lists.SortedKeys(d.files) {
		path := filepath.Join(d.path, string(account))
		if text, err := os.ReadFile(path); err != nil || string(text) != d.files[account] {
			wrong = append(wrong, path)
		}
	}

	var found []finding.Finding
	for _, path := range wrong {
		found = append(found, finding.New(finding.FileChanged, path, path+" differs from "+d.source, RunEnforce))
	}
	return found
}
