package enforce

import (
	"errors"
	"path/filepath"

	"pim-ssh/broker/atomicfile"
)

const (
	// UserDBDir is where systemd's userdb reads the members of groups.
	UserDBDir = "/run/userdb"
	// membersDir records which accounts grants have added to which groups.
	membersDir = "/run/pim-ssh/members"
)

// endGroupMemberships ends every membership in a Unix group that a grant gave. Processes that still have the group are
// in units that end with their grants.
func endGroupMemberships() error {
	groups, _ := filepath.Glob(membersDir + "/*/*") // the pattern is valid
	var errs []error
	for _, dir := range groups {
		account := filepath.Base(filepath.Dir(dir))
		group := filepath.Base(dir)
		errs = append(errs, atomicfile.RemoveNoSync(filepath.Join(UserDBDir, account+":"+group+".membership")))
	}
	return errors.Join(errs...)
}
