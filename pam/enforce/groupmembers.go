package enforce

import (
	"errors"
	"path/filepath"

	"pim-ssh/broker/lib/atomicfile"
)

const (
	// UserDBDir is where systemd's userdb reads the members of groups.
	UserDBDir = "/run/userdb"
	// membersDir records which accounts grants have added to which groups.
	membersDir = "/run/pim-ssh/members"
)

// endGroupMemberships removes all accounts from the Unix groups that grants added them to. It need not kill the
// processes that already have such a group, because they run in the grants' units and end with them.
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
