package main

import (
	"errors"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// userTimeout is how long sent data may stay unacknowledged. The kernel would try for a quarter of an hour, and a host
// whose network was cut would be shown as fresh in `pim-ssh host list` for as long.
const userTimeout = 20 * time.Second

func setUserTimeout(_, _ string, raw syscall.RawConn) error {
	var refused error
	err := raw.Control(func(fd uintptr) {
		refused = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(userTimeout.Milliseconds()))
	})
	return errors.Join(err, refused)
}
