package units

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/text"
)

// LingerDir has an empty file for each account whose user manager starts at boot.
const LingerDir = "/var/lib/systemd/linger"

// Manager describes what would stop working if an account's systemd user manager were masked and stopped.
type Manager struct {
	services []string // units that have processes
	atBoot   bool     // the manager starts at boot (loginctl enable-linger), and has enabled units such as timers
}

// InUse reports whether the manager runs services, now or at boot.
func (m Manager) InUse() bool { return m.atBoot || len(m.services) > 0 }

// String describes what the user manager is used for, as part of a sentence: "starts its services at boot".
func (m Manager) String() string {
	const most = 5
	switch n := len(m.services); {
	case n > most:
		return fmt.Sprintf("runs %s and %d more services", strings.Join(m.services[:most], ", "), n-most)
	case n > 0:
		return "runs " + strings.Join(m.services, ", ")
	case m.atBoot:
		return "starts its services at boot"
	}
	return "is used by another account with the same uid"
}

// ReadManager inspects the user manager of an account. It returns the zero Manager if unit is "".
func ReadManager(account, unit string) Manager {
	if unit == "" {
		return Manager{}
	}
	_, err := os.Lstat(filepath.Join(LingerDir, account))
	return Manager{runningServices(managerCgroup(unit)), err == nil && !IsMasked(unit) && hasUnits(account)}
}

// hasUnits reports whether an account has enabled user units or containers. It assumes so if the home directory is
// unreadable.
func hasUnits(account string) bool {
	u, err := user.Lookup(account)
	if err != nil {
		return false
	}
	if _, err := os.ReadDir(u.HomeDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return true
	}
	return slices.ContainsFunc([]string{u.HomeDir + "/.config/systemd/user/*.wants/*",
		u.HomeDir + "/.config/containers/systemd/*", "/etc/containers/systemd/users/" + u.Uid + "/*"},
		func(pattern string) bool {
			files, err := filepath.Glob(pattern)
			return err != nil || len(files) > 0
		})
}

// sessionHelpers are units that a user manager starts on demand for any login.
var sessionHelpers = []string{"init.scope", "session.slice", "dbus.service", "dbus-broker.service", "dirmngr.service",
	"gpg-agent.service", "keyboxd.service", "ssh-agent.service"}

// runningServices returns the units with processes below the cgroup of a user manager, sorted, without sessionHelpers.
func runningServices(cgroup string) []string {
	var found []string
	// Ignore errors, because cgroups come and go during the walk.
	_ = filepath.WalkDir(cgroup, func(dir string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || !d.IsDir() || dir == cgroup:
			return nil
		case slices.Contains(sessionHelpers, d.Name()):
			return fs.SkipDir
		case strings.HasSuffix(d.Name(), ".slice"):
			return nil
		case !strings.HasSuffix(d.Name(), ".socket") && isPopulated(dir):
			found = append(found, text.Printable(d.Name()))
		}
		return fs.SkipDir
	})
	return found
}

// ManagerRuns reports whether a systemd user manager, such as user@1000.service, has any processes. It reads cgroup
// files, which is cheaper than asking systemd. That matters because every check of the host's configuration calls it
// once for each account that requires a grant.
func ManagerRuns(unit string) bool {
	dir := managerCgroup(unit)
	return dir != "" && isPopulated(dir)
}

// managerCgroup returns the directory of a user manager's unit, or "" if it has none.
func managerCgroup(unit string) string {
	uid := strings.TrimSuffix(strings.TrimPrefix(unit, "user@"), ".service")
	for _, tree := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"} {
		dir := filepath.Join(tree, "user.slice", "user-"+uid+".slice", unit)
		if unit != "" && filecheck.Exists(dir) {
			return dir
		}
	}
	return ""
}

// isPopulated reports whether a cgroup has processes, according to its cgroup.events file. cgroup v1 has no such file,
// so the result is then true. That is correct there, because the directory exists only while the unit does.
func isPopulated(cgroup string) bool {
	events, err := os.ReadFile(filepath.Join(cgroup, "cgroup.events"))
	return err != nil || strings.Contains(string(events), "populated 1")
}
