package recorder

import (
	"cmp"
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"
)

// account is the unprivileged account that relays sudo's streams. Installing pim-ssh's package creates it.
const account = "pim-record"

// dropPrivileges permanently gives up root before any data is relayed. sudo's caller chose the descriptors that we
// write to, and could abuse writes made as root. For example, a socket's peer would see root as the sender, and a file
// would keep its setuid bit and ignore disk quotas.
//
// An upgrade installs this program before it creates the account. Until then, the ids of the account "nobody" are used.
func dropPrivileges() error {
	const nobody = 65534
	uid, gid, found := localAccount(account)
	if !found || uid == 0 || gid == 0 {
		uid = nobody
		gid = nobody
	}
	_ = syscall.Setgroups(nil) // a user namespace may forbid setgroups
	if err := cmp.Or(syscall.Setresgid(gid, gid, gid), syscall.Setresuid(uid, uid, uid)); err != nil {
		return fmt.Errorf("cannot switch to the account %s: %w", account, err)
	}
	return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) // changing ids reset the dumpable flag to the host's default
}

// signaller can signal one process even after dropPrivileges. It is a pipe with that process as its owner (F_SETOWN).
// The kernel signals the owner with the privileges that the caller of F_SETOWN had, and never signals a later process
// that reuses the pid.
type signaller pipe

func newSignaller(pid int) (signaller, error) {
	p, err := newPipe()
	if err == nil {
		_, err = unix.FcntlInt(uintptr(p.read), unix.F_SETOWN, pid)
	}
	return signaller(p), err
}

func (s signaller) send(signal unix.Signal) {
	fd := uintptr(s.read)
	_, _ = unix.FcntlInt(fd, unix.F_SETSIG, int(signal))
	_, _ = unix.FcntlInt(fd, unix.F_SETFL, unix.O_ASYNC)
	_ = writeAll(s.write, []byte{0})
	_, _ = unix.FcntlInt(fd, unix.F_SETFL, 0) // clear O_ASYNC, or reading or closing could send a second signal
	_, _ = unix.Read(s.read, make([]byte, 1))
}
