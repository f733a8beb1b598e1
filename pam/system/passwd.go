package system

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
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

// ParsePasswd parses the text of a passwd file. Like libc, it skips malformed lines and duplicate names.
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

// UIDs maps account names to uids, which the agent needs whenever a session starts. It first looks in a cached copy of
// the passwd file, which it reloads when the file changes. For accounts that are not in the file, it asks the name
// service (NSS).
type UIDs struct {
	path      string
	directory *directory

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
func NewUIDs(path string) *UIDs { return &UIDs{path: path, directory: newDirectory(askLibc)} }

// Lookup returns the uid of an account, within AgentTimeout. While the name service is slow, it returns the uid that the
// account last had, or else ErrNameServiceHangs.
func (u *UIDs) Lookup(account statement.Account) (uint32, error) {
	if uid, found := u.local(account); found {
		return uid, nil
	}
	if account == "" {
		return 0, ErrNoAccount
	}
	return u.directory.uid(account)
}

// NameServiceHangs reports whether the name service has left a lookup unanswered for AgentTimeout.
func (u *UIDs) NameServiceHangs() bool { return u.directory.hangs() }

// probePause is the time between two test lookups by ProbeNameService. Each lookup may cause a query to a directory
// server, such as LDAP.
const probePause = time.Minute

// ProbeNameService looks up an account that does not exist, until ctx ends. NameServiceHangs then notices a hang even
// while nobody logs in.
func (u *UIDs) ProbeNameService(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(probePause):
			_, _ = u.directory.uid("pim-ssh-probe")
		}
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
		u.seen = now
		u.byName = map[statement.Account]uint32{}
		for _, a := range accounts {
			u.byName[statement.Account(a.Name)] = a.UID
		}
	}
	uid, found := u.byName[account]
	return uid, found
}
