package enforce

import (
	"context"
	"fmt"
	"os"
	"os/user"
	"strings"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system/units"
)

// managerUnit returns the name of an account's systemd user manager, user@UID.service. It looks up the uid in
// /etc/passwd, and then in a directory service such as LDAP.
//
// It returns "" if the account does not exist. That is safe, because nobody can log in to such an account. If it is
// created later, the next check masks its manager.
func (h Host) managerUnit(account string) string {
	if uid, local := h.uids[statement.Account(account)]; local {
		return fmt.Sprintf("user@%d.service", uid)
	}
	u, err := user.Lookup(account)
	if err != nil {
		return ""
	}
	return "user@" + u.Uid + ".service"
}

// managerGrace is how long user services may take to end. Then they are killed, so that nobody can delay enforcement.
const managerGrace = 10 * time.Second

// endManagers stops user managers that were already running when they were masked, because a mask only prevents a
// start. It skips keptManagers. Login sessions run outside the managers' units and are not affected.
func (h Host) endManagers(ctx context.Context) error {
	kept := h.keptManagers()
	var names []string
	for _, a := range h.GrantOnly {
		if unit := h.managerUnit(string(a)); !kept[unit] && units.ManagerRuns(unit) {
			names = lists.AppendNew(names, unit)
		}
	}
	if len(names) == 0 {
		return nil
	}

	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return err
	}
	for _, unit := range names {
		if strings.Contains(string(own), "/"+unit+"/") {
			return withHint("this command runs inside "+unit+", which enforce must stop",
				"systemd-run --pipe --wait pim-hostd enforce --stop-services")
		}
	}

	soon, cancel := context.WithTimeout(ctx, managerGrace)
	defer cancel()
	if err := h.changeUnits(soon, "stop", names...); err == nil {
		return nil
	}

	// Ignore the error: a unit may have ended meanwhile, and the stop below reports real failures.
	_, _ = h.run(ctx, "systemctl", append([]string{"kill", "--signal=KILL"}, names...)...)
	return h.changeUnits(ctx, "stop", names...)
}

// changeUnits runs a systemctl command on units. Its error says how to see their status.
func (h Host) changeUnits(ctx context.Context, verb string, names ...string) error {
	if _, err := h.run(ctx, "systemctl", append([]string{verb}, names...)...); err != nil {
		return withHint(err.Error(), "systemctl status "+strings.Join(names, " "))
	}
	return nil
}

// verifyManager checks that a grant-only account has no user manager and cannot get one.
func (h Host) verifyManager(unit, account string) []finding.Finding {
	switch {
	case unit == "":
		return nil
	case !units.IsMasked(unit):
		return []finding.Finding{finding.New(finding.UserManager, unit,
			unit+" is not masked, so processes that it starts for "+account+" would outlive a grant", RunEnforce)}
	case units.ManagerRuns(unit) && !h.trial: // a dry run does not stop user managers
		return []finding.Finding{finding.New(finding.UserManager, unit,
			unit+" is masked but still running, so processes that it starts for "+account+" would outlive a grant",
			RunEnforce)}
	}
	return nil
}
