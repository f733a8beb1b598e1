package main

import (
	"net"
	"os"
	"strconv"
)

// passedListeners returns the sockets that systemd passes, as sd_listen_fds(3) describes; none if it passes none. The
// package activation of go-systemd does the same, but would link crypto/tls into root's program.
func passedListeners() ([]net.Listener, error) {
	const firstFD = 3
	pid, count := os.Getenv("LISTEN_PID"), os.Getenv("LISTEN_FDS")
	for _, name := range []string{"LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES"} {
		os.Unsetenv(name) // they are not meant for children
	}
	if pid != strconv.Itoa(os.Getpid()) {
		return nil, nil
	}
	n, err := strconv.Atoi(count)
	if err != nil {
		return nil, err
	}
	var listeners []net.Listener
	for fd := firstFD; fd < firstFD+n; fd++ {
		file := os.NewFile(uintptr(fd), "socket "+strconv.Itoa(fd))
		listener, err := net.FileListener(file) // a copy that is closed on exec
		file.Close()
		if err != nil {
			return nil, err
		}
		listeners = append(listeners, listener)
	}
	return listeners, nil
}
