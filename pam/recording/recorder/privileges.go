package recorder

import (
	"cmp"
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"
)

// account is the account under which the streams of sudo are copied. The package creates it.
const account = "pim-record"

// dropPrivileges gives up root for good, before the first byte passes. sudo's caller chose the descriptors, and some check
// who reads or writes: a socket names the writer's real uid, and a write by root keeps a setuid bit and passes a quota.
//
// An upgrade installs this program before it creates the account, so nobody's ids are used if that is missing.
func dropPrivileges() error {
	const nobody = 65534
	uid, gid, found := localAccount(account)
	if !found || uid == 0 || gid == 0 {
		uid = nobody
		gid = nobody
	}
	_ = syscall.Setgroups(nil) // a user namespace may forbid it
	if err := cmp.Or(syscall.Setresgid(gid, gid, gid), syscall.Setresuid(uid, uid, uid)); err != nil {
		return fmt.Errorf("cannot switch to the account %s: %w", account, err)
	}
	return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) // a change of ids resets it to the host's default
}

// signaller signals one process, also after dropPrivileges. It is a pipe with that process as its owner (F_SETOWN): the
// kernel signals the owner with the privileges of whoever named it, and never reaches a later process with the same pid.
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
	_, _ = unix.FcntlInt(fd, unix.F_SETFL, 0) // or reading or closing the pipe could send another
	_, _ = unix.Read(s.read, make([]byte, 1))
}
