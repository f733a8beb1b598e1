package blocklist

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// Someone with a stolen key may have logged in to its owner's account before the key was blocked. That login looks like
// the owner's, and processes of one account can control each other. So the account cannot use sudo while it has any
// process from before the block. The agent does not kill those processes, but the owner can do so without privileges.

// loginsName is the file in RunDir that keeps earlierLogins for the next agent. A reboot ends all logins.
const loginsName = "blocked-logins.json"

// earlierLogins says which logins a blocked key may have opened.
type earlierLogins struct {
	Moments  []moment `json:"moments"`  // when each blocked key stopped working here; a key is in at most one entry
	Observed bool     `json:"observed"` // the host was in observe mode at the last Sync, so blocked keys could still log in

	pending []statement.Key // keys that were blocked since the last Sync
	unsaved bool
}

// moment records when some keys stopped working on this host, and which logins existed then.
type moment struct {
	Keys    []statement.Key   `json:"keys"`
	Tick    uint64            `json:"tick"`    // boottime, in the unit of the start times of processes
	Cgroups map[string]uint64 `json:"cgroups"` // inodes of the cgroups of logind's sessions and user managers, by path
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

// takePending returns the blocked keys that could still log in until now, and clears the pending list.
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
		m.Keys = slices.DeleteFunc(slices.Clone(m.Keys), func(key statement.Key) bool { return moved[key] })
		if len(m.Keys) > 0 {
			kept = append(kept, m)
		}
	}
	e.Moments = append(kept, now)
	e.unsaved = true
}

// loginCgroups lists the cgroups of all logind sessions and systemd user managers. An unprivileged process can move
// among its account's cgroups in this list, but cannot leave them or create another.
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

// newestMoment looks for blocked keys of the user who owns the account. It returns the key that most recently stopped
// working on this host, and the moment when it did. It ignores passkeys, which cannot log in to hosts.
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

// hasRunning reports whether a session or the user manager in a slice still has processes.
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

// isBeforeLoginOf reports whether a process's login began after the moment m. It is for logins that logind does not
// track. As the login's start it uses the start of the nearest ancestor with a different uid, usually sshd. For an
// orphaned process that ancestor is PID 1, so the result is false.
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
