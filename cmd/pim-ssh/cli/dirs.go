package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
)

// programDir is the folder of pim-ssh in each XDG directory.
const programDir = "pim-ssh"

// ConfigDir returns the directory of config.json.
func (e *Env) ConfigDir() (string, error) {
	if dir := e.Getenv("PIM_SSH_CONFIG"); dir != "" {
		return e.profileDir(dir), nil
	}
	return e.xdgDir("XDG_CONFIG_HOME", ".config")
}

// StateDir returns the directory for what was verified and must not be lost: the policy chain, the hosts, evidence of a
// fork.
func (e *Env) StateDir() (string, error) {
	if e.StateHome != "" {
		return e.profileDir(filepath.Join(e.StateHome, programDir)), nil
	}
	return e.xdgDir("XDG_STATE_HOME", ".local/state")
}

// xdgDir follows the XDG base directory rules: a relative path in the variable does not count.
func (e *Env) xdgDir(variable, underHome string) (string, error) {
	if dir := e.Getenv(variable); filepath.IsAbs(dir) {
		return e.profileDir(filepath.Join(dir, programDir)), nil
	}
	home := e.Getenv("HOME")
	if !filepath.IsAbs(home) {
		return "", Invalid("export HOME=…", "neither %s nor HOME is set to an absolute path", variable)
	}
	dir := e.profileDir(filepath.Join(home, underHome, programDir))
	if err := e.checkMayUse(dir); err != nil {
		return "", err
	}
	return dir, nil
}

// RuntimeDir returns the directory for what must not outlive the login. It makes it if need be, mode 0700, and refuses
// one that others can enter. Without XDG_RUNTIME_DIR it is /run/user/UID/pim-ssh, else pim-ssh-UID in the temporary
// directory.
func (e *Env) RuntimeDir() (string, error) {
	dir := e.profileDir(e.runtimePath())
	mkdir := os.Mkdir
	if e.Windows { // no login makes its parent there
		mkdir = os.MkdirAll
	}
	if err := mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", fmt.Errorf("runtime directory: %w", err)
	}
	return dir, e.CheckPrivate(dir)
}

func (e *Env) runtimePath() string {
	// After sudo -E, the variable names the other user's directory.
	if dir := e.Getenv("XDG_RUNTIME_DIR"); filepath.IsAbs(dir) && (e.CheckOwnHome() == nil || ownerOf(dir) == 0) {
		return filepath.Join(dir, programDir)
	}
	uid := strconv.Itoa(e.UID)
	login := filepath.Join("/run/user", uid)
	if e.CheckPrivate(login) == nil {
		return filepath.Join(login, programDir)
	}
	return filepath.Join(os.TempDir(), programDir+"-"+uid)
}

// CheckPrivate refuses a directory that is a link, is somebody else's, or that others can enter.
func (e *Env) CheckPrivate(dir string) error {
	info, err := os.Lstat(dir)
	if err != nil {
		return fmt.Errorf("runtime directory: %w", err)
	}
	if !info.IsDir() || !isPrivate(info, e.UID) {
		return Invalid("set XDG_RUNTIME_DIR to a directory that you own, with mode 0700",
			"%s is not a private directory: you must own it, and its mode must be 0700", dir)
	}
	return nil
}
