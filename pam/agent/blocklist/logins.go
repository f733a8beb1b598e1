package blocklist

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// A thief may have used a stolen key to log in to the victim's account before the key was blocked. We cannot tell that
// login from the victim's own. The thief could also take control of the victim's later logins, because they run as the
// same account. So the account cannot use sudo while it has any process from before the block. The agent does not kill
// those processes, but the user can do so without privileges.

// loginsName is the file in RunDir in which earlierLogins is saved across restarts of the agent. It need not survive a
// reboot, which ends all logins.
const loginsName = "blocked-logins.json"

// earlierLogins records which logins existed when each key was blocked. Any of them may have been opened with that key.
type earlierLogins struct {
	// One entry for each time that some keys stopped working on this host; no key is in two entries.
	Moments  []moment `json:"moments"`
	Observed bool     `json:"observed"` // true if the last Sync ran in observe mode, in which the host does not refuse blocked keys

	pending []statement.Key // keys that were blocked since the last Sync
	unsaved bool
}

// moment records when some keys stopped working on this host, and which logins existed then.
type moment struct {
	Keys []statement.Key `json:"keys"`
	Tick uint64          `json:"tick"` // the time in clock ticks since boot, comparable to process start times in /proc
	// Maps the cgroup path of each logind session and systemd user manager to the cgroup's inode.
	Cgroups map[string]uint64 `json:"cgroups"`
}

func readLogins(c Config) (logins earlierLogins) {
	data := readRegular(filepath.Join(c.RunDir, loginsName))
	if data == nil {
		return logins
	}
	if err := statement.DecodeStrict(data, &logins); err != nil {
		c.Log.Error("cannot read which logins started before a key was blocked; assuming that all did", "error", err)
		return earlierLogins{Observed: true}
	}
	return logins
}

// takePending returns the keys that stop working with this Sync, and clears the pending list. Normally those are the
// keys that were blocked since the last Sync. If the host has just switched from observing to enforcing, they are all
// blocked keys.
func (l *List) takePending(enforcing bool) []statement.Key {
	l.mu.Lock()
	keys := l.logins.pending
	observed := l.logins.Observed
	l.logins.pending = nil
	l.mu.Unlock()
	if observed && enforcing {
		return l.keys()
	}
	return keys
}

// noteLogins saves which logins exist at this moment. Any of them may have been opened with one of the given keys,
// which are now blocked.
func (l *List) noteLogins(keys []statement.Key, enforcing bool) error {
	now := moment{Keys: keys, Tick: uint64(l.config.Clock.Boot() / system.Tick)}
	if len(keys) > 0 {
		now.Cgroups = loginCgroups(l.config.Hierarchies)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if observed := !enforcing && len(l.blocked) > 0; observed != l.logins.Observed {
		l.logins.Observed = observed
		l.logins.unsaved = true
	}
	if len(keys) > 0 {
		l.logins.add(now)
	}

	if !l.logins.unsaved {
		return nil
	}
	data, err := json.Marshal(l.logins)
	if err == nil {
		err = atomicfile.WriteNoSync(filepath.Join(l.config.RunDir, loginsName), data)
	}
	l.logins.unsaved = err != nil
	return err
}

func (e *earlierLogins) add(now moment) {
	moved := map[statement.Key]bool{}
	for _, key := range now.Keys {
		moved[key] = true
	}
	var kept []moment
	for _, m := range e.Moments {
		m.Keys = lists.Drop(m.Keys, func(key statement.Key) bool { return moved[key] })
		if len(m.Keys) > 0 {
			kept = append(kept, m)
		}
	}
	e.Moments = append(kept, now)
	e.unsaved = true
}

// loginCgroups returns the cgroups of all logind sessions and systemd user managers, as a map from path to inode. An
// unprivileged process cannot hide from this list. It can move between its own account's listed cgroups, but cannot
// leave them or create a new one beside them.
func loginCgroups(trees []system.Hierarchy) map[string]uint64 {
	found := map[string]uint64{}
	for _, tree := range trees {
		dirs, _ := filepath.Glob(string(tree) + "/user.slice/user-*.slice/*.s[ce]*") // the pattern is well formed
		for _, dir := range dirs {
			if inode := inodeOf(dir); inode != 0 {
				found[dir] = inode
			}
		}
	}
	return found
}

// inodeOf returns a cgroup's inode, which distinguishes it from a later cgroup with the same name. It returns 0 for
// anything but a directory.
func inodeOf(dir string) uint64 {
	info, err := os.Stat(dir)
	if err != nil || !info.IsDir() {
		return 0
	}
	return info.Sys().(*syscall.Stat_t).Ino
}

// CheckCaller refuses sudo from a user's own account if one of that user's keys is blocked, and a login from before the
// block may still be running. Whoever stole the key could use that login to control the calling process. With the
// error, it returns what the user should do next.
func (l *List) CheckCaller(chain policy.Chain, account statement.Account, uid uint32,
	pid int) (next string, err error) {
	m, key, found := l.newestMoment(chain, account)
	if !found {
		return "", nil
	}

	slice := fmt.Sprintf("/user.slice/user-%d.slice/", uid)
	why := fmt.Sprintf("the key %s is blocked, and", key.Fingerprint())
	switch {
	case m.hasRunning(slice):
		return fmt.Sprintf("loginctl kill-user -s KILL %d, which ends all your processes on this host; then log in again", uid),
			fmt.Errorf("%s a session of %s that started before the block is still running", why, account)
	case !isBelow(pid, slice) && !m.isBeforeLoginOf(pid, uid):
		return "log in again, and run sudo outside tmux and screen",
			errors.New(why + " this process may belong to a session that started before the block")
	}
	return "", nil
}

// newestMoment checks whether the user who owns the account has a blocked key. If so, it returns the key whose block
// took effect last on this host, with the time and the logins that were recorded then. It ignores passkeys, which
// cannot log in to hosts.
func (l *List) newestMoment(chain policy.Chain, account statement.Account) (moment, statement.Key, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	owners := sync.OnceValue(func() []statement.Person { return chain.AllAccountOwners(account) })
	for _, m := range slices.Backward(l.logins.Moments) {
		for _, key := range m.Keys {
			b, isBlocked := l.blocked[key]
			if !isBlocked || key.IsPasskey() || !slices.Contains(owners(), b.of) {
				continue
			}
			if chain.Current().People[b.of].Account == account || chain.Until(b.order.Revision).Current().People[b.of].Account == account {
				return m, key, true
			}
		}
	}
	return moment{}, "", false
}

// hasRunning reports whether any login session or user manager that m recorded still has processes. It looks only in
// the given systemd slice, which is that of one account.
func (m moment) hasRunning(slice string) bool {
	for dir, inode := range m.Cgroups {
		if !strings.Contains(dir, slice) || inodeOf(dir) != inode {
			continue
		}
		if pids, err := (system.Cgroup{Dirs: []string{dir}}).PIDs(); err != nil || len(pids) > 0 {
			return true
		}
	}
	return false
}

func isBelow(pid int, slice string) bool {
	var buffer [system.BufferSize]byte
	text, _ := system.ReadFile(pid, "cgroup", &buffer) // a process that has exited is in no slice
	return strings.Contains(string(text), ":"+slice)
}

// maxAncestors bounds the walk up the process tree, which could loop if pids are reused meanwhile.
const maxAncestors = 1000

// isBeforeLoginOf reports whether m is earlier than the login that the process belongs to. It is for logins that logind
// does not track.
//
// To find when the login began, it walks up to the nearest ancestor with a different uid, usually sshd, and takes that
// process's start time. For an orphaned process that ancestor is PID 1, so the result is false.
func (m moment) isBeforeLoginOf(pid int, uid uint32) bool {
	stat, err := system.ReadStat(pid)
	for range maxAncestors {
		if err != nil {
			return false
		}
		var owner uint32
		if owner, err = system.RealUID(stat.Parent); err == nil {
			stat, err = system.ReadStat(stat.Parent)
		}
		if err == nil && owner != uid {
			return stat.Start > m.Tick
		}
	}
	return false
}
