package main

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/user"
	"strconv"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"pim-ssh/pam/agent"
)

// passedListeners returns the sockets that systemd passed, if any, as sd_listen_fds(3) describes. go-systemd's
// activation package does the same, but would link crypto/tls into a program that runs as root.
func passedListeners() ([]net.Listener, error) {
	const firstFD = 3
	pid := os.Getenv("LISTEN_PID")
	count := os.Getenv("LISTEN_FDS")
	for _, name := range []string{"LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES"} {
		os.Unsetenv(name) // child processes must not inherit these variables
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
		listener, err := net.FileListener(file) // duplicates the descriptor, with close-on-exec
		file.Close()
		if err != nil {
			return nil, err
		}
		listeners = append(listeners, listener)
	}
	return listeners, nil
}

// listen returns the sockets that systemd passes, or creates them.
func listen(log *slog.Logger) (agent.Sockets, error) {
	given, err := passedListeners()
	if err != nil {
		return agent.Sockets{}, fmt.Errorf("cannot use the sockets that systemd passed: %w", err)
	}
	if len(given) == 0 {
		group, err := user.LookupGroup(helperAccount)
		if err != nil {
			return agent.Sockets{}, err
		}
		gid, err := strconv.Atoi(group.Gid)
		if err != nil {
			return agent.Sockets{}, err
		}
		log.Warn("systemd passed no sockets, so pim-hostd creates its own")
		return agent.ListenOwn(pamSocket, principalsSocket, gid)
	}

	var s agent.Sockets
	for _, l := range given {
		unixListener, ok := l.(*net.UnixListener)
		switch {
		case ok && l.Addr().String() == pamSocket:
			s.PAM = unixListener
		case ok && l.Addr().String() == principalsSocket:
			s.Principals = unixListener
		default:
			return agent.Sockets{}, fmt.Errorf("systemd passed an unknown socket: %s", l.Addr())
		}
	}

	if s.PAM == nil || s.Principals == nil {
		return agent.Sockets{},
			errors.New("systemd passed only one of the two sockets; run: systemctl restart pim-hostd.socket")
	}
	s.PAM.SetUnlinkOnClose(false)
	s.Principals.SetUnlinkOnClose(false)
	return s, nil
}

// notify tells systemd about the agent's state. The write has a timeout, in case systemd is not reading its socket.
// Otherwise it could block the agent's main loop, which must keep running to end grants.
func notify(log *slog.Logger, state string) {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return
	}

	conn, err := net.Dial("unixgram", socket)
	if err == nil {
		limit := time.Minute // use a long timeout, because systemd waits for the message that the agent has started
		if state == daemon.SdNotifyWatchdog {
			limit = 50 * time.Millisecond // give up quickly, because the next watchdog message follows soon
		}
		_ = conn.SetWriteDeadline(time.Now().Add(limit)) // it fails only on a closed connection
		_, err = conn.Write([]byte(state))
		err = errors.Join(err, conn.Close())
	}
	if err != nil {
		log.Error("cannot notify systemd", "state", state, "error", err)
	}
}
