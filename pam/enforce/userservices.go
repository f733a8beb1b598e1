package enforce

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/pam/privileges"
)

// An account that becomes grant-only may have services in its user manager, such as rootless containers. Masking the
// manager would stop them, at once or at the next boot. So the manager stays until root asks for the stop. Meanwhile a
// session could have it start processes that outlive the window, so grants start nothing as that account.

// managerState is what an account's user manager would lose if it were masked and stopped.
type managerState struct {
	services []string // units that have processes
	atBoot   bool     // it lingers and has enabled units, such as timers
}

func (m managerState) inUse() bool { return m.atBoot || len(m.services) > 0 }

func readManager(account, unit string) managerState {
	if unit == "" {
		return managerState{}
	}
	_, err := os.Lstat(filepath.Join(lingerDir, account))
	return managerState{runningServices(managerCgroup(unit)), err == nil && !isMasked(unit) && hasUnits(account)}
}

// hasUnits reports whether an account has enabled user units or containers. A home that cannot be read may have some.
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
	_ = filepath.WalkDir(cgroup, func(dir string, d fs.DirEntry, err error) error { // cgroups come and go meanwhile
		switch {
		case err != nil || !d.IsDir() || dir == cgroup:
			return nil
		case slices.Contains(sessionHelpers, d.Name()):
			return fs.SkipDir
		case strings.HasSuffix(d.Name(), ".slice"):
			return nil
		case !strings.HasSuffix(d.Name(), ".socket") && isPopulated(dir):
			found = append(found, privileges.Printable(d.Name()))
		}
		return fs.SkipDir
	})
	return found
}

// acceptsManager reports whether host.yaml lets an account keep its user manager, and lets grants use the account.
func (p Plan) acceptsManager(account string) bool { return p.Accepts(Unfit, "user_services", account) }

// keptManagers returns the units of the user managers that enforce leaves alone. Accounts of one uid share a manager.
func (p Plan) keptManagers(uids map[string]string) map[string]bool {
	kept := map[string]bool{}
	for _, a := range p.GrantOnly {
		unit := managerUnit(string(a), uids)
		if unit != "" && (p.acceptsManager(string(a)) || !p.StopServices && readManager(string(a), unit).inUse()) {
			kept[unit] = true
		}
	}
	return kept
}

// UserServices returns a finding for each grant-only account that keeps its user manager.
func (p Plan) UserServices() []*Problem {
	text, _ := os.ReadFile(passwdFile) // without it, the name service is asked
	uids := uidsByName(string(text))
	p = p.withAliases(string(text))
	kept := p.keptManagers(uids)
	var found []*Problem
	for _, a := range p.GrantOnly {
		account, unit := string(a), managerUnit(string(a), uids)
		if !kept[unit] {
			continue
		}
		about, effect := "", "grants start nothing as "+account+" meanwhile"
		if unit == "user@0.service" {
			about, effect = "root", "they go on"
		}
		what := fmt.Sprintf("%s has a user manager, which %s; %s", account, readManager(account, unit), effect)
		if p.acceptsManager(account) { // without the services, which come and go: this is reported when it changes
			what = account + " keeps its user manager; what a session has it start outlives the window"
		}
		f := findingAbout(about, "user_services", account, what,
			"move them to system services with User="+account+", or stop them: pim-hostd enforce --stop-services")
		f.Accepted = p.acceptsManager(account)
		found = append(found, f)
	}
	return found
}

// String says why the manager matters.
func (m managerState) String() string {
	const most = 5
	switch n := len(m.services); {
	case n > most:
		return fmt.Sprintf("runs %s and %d more services", strings.Join(m.services[:most], ", "), n-most)
	case n > 0:
		return "runs " + strings.Join(m.services, ", ")
	case m.atBoot:
		return "starts its services at boot"
	}
	return "another name of its uid uses"
}
