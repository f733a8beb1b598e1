package groups

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// These two scripts end a group membership: one removes the account from the groups, and the other kills the processes
// that still have them. Each exits with 0 only when its work is done, and is run again otherwise.
//
// systemd's timers must be able to run them even after our package is removed. So they are written to /run, and use
// only the system's sh, grep and id. They cannot be passed inline, because systemd 252 garbles `;` and `$` when it
// reads an argument back.
//
// After an upgrade, existing timers run the new scripts, so the scripts must keep accepting the arguments of older
// builds.
var (
	//go:embed leave.sh
	removeScript []byte
	//go:embed seek.sh
	killScript []byte
)

const (
	removeFile = "leave.sh"
	killFile   = "seek.sh"
	posixSh    = "/bin/sh"
)

// ScriptArguments formats the groups as NAME:GID, as the scripts take them.
func (m Membership) ScriptArguments() []string {
	var words []string
	for _, g := range m.Groups {
		words = append(words, string(g.Name)+":"+fmt.Sprint(g.GID))
	}
	return words
}

// RemoveCommand is the command that removes a membership; nil when there is none.
func (r *Memberships) RemoveCommand(stem broker.Stem, m Membership) []string {
	if len(m.Groups) == 0 {
		return nil
	}
	return append([]string{posixSh, filepath.Join(r.RunDir, removeFile), filepath.Join(r.RunDir, MembersDir),
		r.Names.UserDB, string(m.Account), string(stem)}, m.ScriptArguments()...)
}

// KillCommand is the command that kills every process that still has a membership's groups; nil when there are none.
func (r *Memberships) KillCommand(m Membership) []string {
	if len(m.Groups) == 0 {
		return nil
	}
	return append([]string{posixSh, filepath.Join(r.RunDir, killFile), r.Names.UserDB, string(m.Account),
		fmt.Sprint(m.UID)}, m.ScriptArguments()...)
}

// KillOutsideUnits kills processes that have a membership's groups but do not run in any grant's unit. They come from a
// race: a login passed PAM just before the account was added to the group, so it was not moved into the unit, but read
// its groups just afterwards. The cleanup at the grant's end would miss such a process if another grant still gives the
// same group. It spares a process whose parent is in a grant's unit, because no such login has one. It returns the
// processes that it killed.
func (r *Memberships) KillOutsideUnits(m Membership) (killed []system.Stat) {
	for _, p := range carriers(m) {
		if uid, err := system.RealUID(p); err == nil && uid == 0 {
			continue // a daemon that acts for the account, as sshd does while it reads authorized_keys
		}
		held, err := unix.PidfdOpen(p, 0)
		if err != nil {
			continue // the process has exited
		}
		// Check the groups again now that we hold a pidfd, because the pid may have been reused since it was listed.
		if stem, _, _ := system.GrantOfProcessOrParent(p); stem == "" && m.carries(p) {
			stat, _ := system.ReadStat(p) // only for its name
			killed = append(killed, stat)
			r.Log.Warn("killing a process that has a grant's group but runs outside the grant's unit; its user must "+
				"log in again", "pid", p, "name", stat.Name, "account", m.Account)
			if err := unix.PidfdSendSignal(held, unix.SIGKILL, nil, 0); err != nil {
				r.Log.Warn("SIGKILL failed", "pid", p, "error", err)
			}
		}
		_ = unix.Close(held)
	}
	return killed
}

// carriers lists the account's processes that have one of the groups.
func carriers(m Membership) []int {
	names, _ := filepath.Glob("/proc/[0-9]*") // the pattern is well formed
	var found []int
	for _, name := range names {
		if pid, err := strconv.Atoi(filepath.Base(name)); err == nil && m.carries(pid) {
			found = append(found, pid)
		}
	}
	return found
}

// carries reports whether a process belongs to the account and has one of the groups; false for one that has exited.
func (m Membership) carries(pid int) bool {
	theirs, carries := m.match(readStatus(pid))
	return theirs && carries
}

func readStatus(pid int) string {
	text, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status") // a process that has exited matches nothing
	return string(text)
}

// match reports whether the text of /proc/PID/status shows the account's uid, and one of the groups.
func (m Membership) match(status string) (theirs, carries bool) {
	for line := range strings.Lines(status) {
		key, values, _ := strings.Cut(line, ":")
		switch key {
		case "Uid":
			theirs = slices.Contains(strings.Fields(values), fmt.Sprint(m.UID))
		case "Gid", "Groups":
			carries = carries || slices.ContainsFunc(m.Groups, func(g Group) bool {
				return slices.Contains(strings.Fields(values), fmt.Sprint(g.GID))
			})
		}
	}
	return theirs, carries
}

// OutsideUnits returns the processes outside all grants' units that the end of a membership would kill.
func (m Membership) OutsideUnits() []system.Stat {
	found := m.InUserSlice()
	for _, pid := range carriers(m) {
		stem, _, _ := system.GrantOfProcess(pid)
		if stat, err := system.ReadStat(pid); err == nil && stem == "" {
			found[pid] = stat
		}
	}
	return slices.Collect(maps.Values(found))
}

// InUserSlice is the part of OutsideUnits that is cheap to find: the processes in the account's systemd slice, under
// any uid.
func (m Membership) InUserSlice() map[int]system.Stat {
	slice := fmt.Sprintf("/user.slice/user-%d.slice", m.UID)
	found := system.ProcessesIn(system.Cgroup{Dirs: []string{"/sys/fs/cgroup" + slice, "/sys/fs/cgroup/unified" + slice}})
	maps.DeleteFunc(found, func(pid int, _ system.Stat) bool {
		_, hasGroup := m.match(readStatus(pid))
		return !hasGroup
	})
	return found
}

// Run runs a command from RemoveCommand or KillCommand. It does nothing if command is nil.
func Run(ctx context.Context, command []string) error {
	if command == nil {
		return nil
	}
	_, err := system.Runner{Timeout: system.AgentTimeout}.Run(ctx, command[0], command[1:]...)
	return err
}

// FindMembership finds the account and the groups of a grant by its files in the members directory.
func (r *Memberships) FindMembership(ctx context.Context, stem broker.Stem) Membership {
	var m Membership
	paths, _ := filepath.Glob(filepath.Join(r.RunDir, MembersDir, "*", "*", string(stem))) // the pattern is well formed
	for _, path := range paths {
		m.Account = statement.Account(filepath.Base(filepath.Dir(filepath.Dir(path))))
		group := policy.UnixGroup(filepath.Base(filepath.Dir(path)))
		gid, err := r.Names.gid(ctx, group)
		if err != nil {
			r.Log.Error("cannot find the gid of a group; removing the membership anyway", "file", path, "error", err)
		}
		m.Groups = append(m.Groups, Group{group, gid})
	}
	if uid, err := r.Lookup(m.Account); err == nil {
		m.UID = uid
	}
	return m
}

// RemoveLeftovers removes memberships that no grant gives any more. They are left behind if cleanup is interrupted.
func (r *Memberships) RemoveLeftovers(ctx context.Context) error {
	dirs, _ := filepath.Glob(filepath.Join(r.RunDir, MembersDir, "*", "*")) // the pattern is well formed
	var errs []error
	for _, dir := range dirs {
		m := Membership{Account: statement.Account(filepath.Base(filepath.Dir(dir))),
			Groups: []Group{{Name: policy.UnixGroup(filepath.Base(dir))}}}
		errs = append(errs, Run(ctx, r.RemoveCommand("none", m)))
	}
	return errors.Join(errs...)
}

func isOurs(info os.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid()
}

// Prepare writes the scripts to where the timers expect them, and makes the members directory. It writes nothing if
// they are there already, so that the agent can restart while /run is full or read-only.
func (r *Memberships) Prepare() error {
	var errs []error
	members := filepath.Join(r.RunDir, MembersDir)
	if info, err := os.Stat(members); err != nil || info.Mode() != os.ModeDir|0o755 {
		errs = append(errs, makeDir(members))
	}
	for name, script := range map[string][]byte{removeFile: removeScript, killFile: killScript} {
		path := filepath.Join(r.RunDir, name)
		if old, err := os.ReadFile(path); err != nil || !bytes.Equal(old, script) {
			errs = append(errs, atomicfile.Write(path, script, 0o600))
		}
	}
	return errors.Join(errs...)
}
