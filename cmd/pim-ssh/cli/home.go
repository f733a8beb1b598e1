package cli

import (
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/atomicfile"
)

// CheckOwnHome refuses to work as root in another user's home, as after sudo -E. That user could no longer read the
// files that root writes, which include ~/.ssh/config. It allows CI jobs and containers, where root's HOME is often a
// directory that is mounted from outside.
func (e *Env) CheckOwnHome() error {
	home := filepath.Clean(e.Getenv("HOME"))
	if e.UID != 0 || !filepath.IsAbs(home) || e.Getenv("CI") != "" {
		return nil
	}
	owner := strconv.Itoa(ownerOf(home))
	if owner == "0" {
		return nil
	}

	account, err := user.LookupId(owner) // may not find the users of a directory service
	isOwnersHome := owner == e.Getenv("SUDO_UID") || (err == nil && account.HomeDir == home)
	if !isOwnersHome {
		return nil
	}
	return Invalid("run this command as that user, without sudo; to use root's own home: export HOME=~root",
		"you are root, but HOME is %s, whose owner could not read the files that pim-ssh would write there", home)
}

// setupCommands write to ~/.ssh, or depend on the user's own runtime directory. Root cannot run them for another user.
var setupCommands = []string{"init", "join", "login", "logout", "setup", "match", "policy require-mfa"}

// checkMayUse restricts root when it runs with another user's HOME, as after sudo -E. In that case it returns an error
// if dir is missing or owned by root, or if the command is one of setupCommands. In all other cases it returns nil.
func (e *Env) checkMayUse(dir string) error {
	refusal := e.CheckOwnHome()
	if refusal != nil && ownerOf(dir) != 0 && !slices.Contains(setupCommands, strings.TrimPrefix(e.Command, "account ")) {
		return nil
	}
	return refusal
}

// KeepOwner handles root running with another user's HOME, as after sudo -E. It makes that user the owner of any file
// that is saved in their state or configuration directory.
//
// Each file changes owner as soon as it is created, because the user's own commands may need the file while this
// command is still running.
func (e *Env) KeepOwner() {
	if e.CheckOwnHome() != nil {
		atomicfile.Created = e.handOver
	}
}

// handOver changes the owner of a file that root has created inside a user's configuration or state directory. The
// file, and any subdirectories that lead to it, get the same owner as that directory.
//
// This applies to the state directories of all profiles, not just the current one. Even reading another profile can
// rewrite its files, to repair them.
func (e *Env) handOver(path string) {
	config, _ := e.ConfigDir() // if this fails, nothing is saved in that directory anyway
	for dir := filepath.Dir(path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		isState := strings.HasPrefix(filepath.Base(dir), programDir) && ownerOf(dir+"/chain") != 0
		if isState || dir == config {
			inheritOwner(dir, strings.TrimPrefix(path, dir+"/"))
			return
		}
	}
}
