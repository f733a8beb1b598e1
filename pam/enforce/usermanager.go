package enforce

import (
	"context"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// managerUnit returns the unit of an account's user manager, by the uid in passwd or in a directory such as LDAP. It is
// empty for an unknown account, which nobody can log in to. If the account appears later, the next check masks its
// unit.
func managerUnit(account string, uids map[string]string) string {
	uid := uids[account]
	if uid == "" {
		u, err := user.Lookup(account)
		if err != nil {
			return ""
		}
		uid = u.Uid
	}
	return "user@" + uid + ".service"
}

// managerGrace is how long user services may take to end. Then they are killed, so that nobody can delay enforcement.
const managerGrace = 10 * time.Second

// endManagers ends user managers that were running when they were masked, because a mask only prevents a start. It
// leaves out keptManagers. Sessions are not in their units and continue.
func (p Plan) endManagers(ctx context.Context, passwd string) error {
	uids := uidsByName(passwd)
	kept := p.keptManagers(uids)
	var units []string
	for _, a := range p.GrantOnly {
		if unit := managerUnit(string(a), uids); !kept[unit] && managerRuns(unit) && !slices.Contains(units, unit) {
			units = append(units, unit)
		}
	}
	if len(units) == 0 {
		return nil
	}
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return err
	}
	for _, unit := range units {
		if strings.Contains(string(own), "/"+unit+"/") {
			return problem("this runs in "+unit+", which enforce ends",
				"systemd-run --pipe --wait pim-hostd enforce --stop-services")
		}
	}
	soon, cancel := context.WithTimeout(ctx, managerGrace)
	defer cancel()
	if _, err := run(soon, "systemctl", append([]string{"stop"}, units...)...); err == nil {
		return nil
	}
	// a unit that ended meanwhile is no error, and the stop below reports the others
	_, _ = run(ctx, "systemctl", append([]string{"kill", "--signal=KILL"}, units...)...)
	if _, err := run(ctx, "systemctl", append([]string{"stop"}, units...)...); err != nil {
		return problem(err.Error(), "systemctl status "+strings.Join(units, " "))
	}
	return nil
}

// managerRuns reports whether a user manager's unit has processes. It only reads files, because every check calls it
// for every grant-only account.
func managerRuns(unit string) bool {
	dir := managerCgroup(unit)
	return dir != "" && isPopulated(dir)
}

// managerCgroup returns the directory of a user manager's unit, or "" if it has none.
func managerCgroup(unit string) string {
	uid := strings.TrimSuffix(strings.TrimPrefix(unit, "user@"), ".service")
	for _, tree := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"} {
		dir := filepath.Join(tree, "user.slice", "user-"+uid+".slice", unit)
		if _, err := os.Stat(dir); unit != "" && err == nil {
			return dir
		}
	}
	return ""
}

// isPopulated reports whether a cgroup has processes. cgroup v1 has no file that says so, but its directory disappears
// with the unit.
func isPopulated(cgroup string) bool {
	events, err := os.ReadFile(filepath.Join(cgroup, "cgroup.events"))
	return err != nil || strings.Contains(string(events), "populated 1")
}

// verifyManager checks that a grant-only account has no user manager and cannot get one.
func (p Plan) verifyManager(unit, account string) []*Problem {
	switch {
	case unit == "":
		return nil
	case !isMasked(unit):
		return []*Problem{finding("user_manager", unit, unit+" is not masked: what it starts for "+account+
			" is in no grant's unit", RunEnforce)}
	case managerRuns(unit) && !p.trial: // a trial stops nothing
		return []*Problem{finding("user_manager", unit, unit+" runs although it is masked: what it starts for "+account+
			" is in no grant's unit", RunEnforce)}
	}
	return nil
}
