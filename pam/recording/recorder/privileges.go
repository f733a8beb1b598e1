package recorder

import (
	"cmp"
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"
)

// account is the unprivileged account that relays sudo's streams. Installing pim-ssh's package creates it.
const account = "pim-record"

// dropPrivileges permanently switches from root to the pim-record account, before any data is relayed. The user who ran
// sudo chose the descriptors that we write to, and could abuse writes made as root. For example, a socket's peer would
// see root as the sender. And root's writes to a file would bypass disk quotas, and would not clear its setuid bit.
//
// During an upgrade, this program is installed before the pim-record account is created. Until the account exists, we
// switch to "nobody" instead.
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

// signaller lets the recorder send signals to one process even after it has given up root.
//
// It is a pipe whose owner (F_SETOWN) is that process, so writing to the pipe can make the kernel signal the process.
// The kernel checks the privileges that we had when we called F_SETOWN. It also never signals a later process that
// reuses the pid.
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
