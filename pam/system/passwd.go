package system

import (
	"errors"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/statement"
)

// PasswdFile has the machine's own accounts, without those of a directory such as LDAP.
const PasswdFile = "/etc/passwd"

// Account is a line of passwd(5).
type Account struct {
	Name    string
	UID     uint32
	GID     uint32
	Comment string
	Home    string
	Shell   string
}

// Passwd is the accounts of a passwd file, in its order.
type Passwd []Account

// ReadPasswd reads a passwd file.
func ReadPasswd(path string) (Passwd, error) {
	text, err := os.ReadFile(path)
	return ParsePasswd(string(text)), err
}

// ParsePasswd reads the text of a passwd file. Like libc, it skips malformed lines and the second line of a name.
func ParsePasswd(text string) Passwd {
	var accounts Passwd
	seen := map[string]bool{}
	for line := range strings.Lines(text) {
		f := strings.Split(strings.TrimSuffix(line, "\n"), ":")
		if len(f) != 7 || f[0] == "" || seen[f[0]] {
			continue
		}
		uid, errUID := strconv.ParseUint(f[2], 10, 32)
		gid, errGID := strconv.ParseUint(f[3], 10, 32)
		if errUID != nil || errGID != nil {
			continue
		}
		seen[f[0]] = true
		accounts = append(accounts, Account{f[0], uint32(uid), uint32(gid), f[4], f[5], f[6]})
	}
	return accounts
}

// Find returns the account of a name.
func (p Passwd) Find(name string) (Account, bool) {
	if i := slices.IndexFunc(p, func(a Account) bool { return a.Name == name }); i >= 0 {
		return p[i], true
	}
	return Account{}, false
}

// UIDs finds the uid of an account at each start of a session. It caches a passwd file until that changes, and asks
// the name service for other accounts.
type UIDs struct {
	path   string
	asking atomic.Int32 // calls into libc that have not returned

	mu     sync.Mutex // guards seen and byName
	seen   FileState
	byName map[statement.Account]uint32
}

// FileState changes whenever a file is replaced or written.
type FileState struct {
	device, inode    uint64
	size             int64
	modified, status unix.Timespec
}

// StateOf returns the state of a file, or the zero value if it is missing.
func StateOf(path string) FileState {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return FileState{}
	}
	return FileState{uint64(st.Dev), st.Ino, st.Size, st.Mtim, st.Ctim}
}

// NewUIDs returns a cache of the passwd file at path.
func NewUIDs(path string) *UIDs { return &UIDs{path: path} }

// Lookup returns the uid of an account.
func (u *UIDs) Lookup(account statement.Account) (uint32, error) {
	if uid, found := u.local(account); found {
		return uid, nil
	}
	if account == "" {
		return 0, ErrNoAccount
	}
	found, err := u.askNameService(account)
	if err != nil {
		return 0, err
	}
	uid, err := strconv.ParseUint(found.Uid, 10, 32)
	return uint32(uid), err
}

// maxHungLookups bounds the threads that wait for a directory. Beyond it Lookup fails at once.
const maxHungLookups = 256

var errNameServiceHangs = errors.New("the name service does not answer: check sssd and its directory")

// askNameService waits for AgentTimeout at most. The call into libc cannot be ended, and goes on alone.
func (u *UIDs) askNameService(account statement.Account) (*user.User, error) {
	if u.asking.Add(1) > maxHungLookups {
		u.asking.Add(-1)
		return nil, errNameServiceHangs
	}
	var found *user.User
	answered := make(chan error, 1)
	go func() {
		defer u.asking.Add(-1)
		var err error
		found, err = user.Lookup(string(account))
		answered <- err
	}()
	select {
	case err := <-answered:
		return found, err
	case <-time.After(AgentTimeout):
		return nil, errNameServiceHangs
	}
}

func (u *UIDs) local(account statement.Account) (uint32, bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if now := StateOf(u.path); now != u.seen {
		accounts, err := ReadPasswd(u.path)
		if err != nil {
			return 0, false
		}
		u.seen, u.byName = now, map[statement.Account]uint32{}
		for _, a := range accounts {
			u.byName[statement.Account(a.Name)] = a.UID
		}
	}
	uid, found := u.byName[account]
	return uid, found
}
