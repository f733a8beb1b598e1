package cli

import (
	"os/user"
	"path/filepath"
	"strconv"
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
	account, err := user.LookupId(owner) // may not find the users of a directory service
	isOwnersHome := owner == e.Getenv("SUDO_UID") || (err == nil && account.HomeDir == home)
	if owner == "0" || !isOwnersHome {
		return nil
	}
	return Invalid("run this command as that user, without sudo; to use root's own home: export HOME=~root",
		"you are root, but HOME is %s, whose owner could not read the files that pim-ssh would write there", home)
}
