//go:build root

package main

import (
	"net"
	"os"
	"strings"
	"testing"
)

// Only root can connect to PAM's socket, so its requests must not be served on any other.
func TestEachSocketFromSystemdServesOnlyItsIntendedCaller(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	socket := func(path string) *os.File {
		listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
		h.must(err)
		file, err := listener.File()
		h.must(err)
		return file
	}
	pam := socket(pamSocket)
	principals := socket(principalsSocket)
	other := socket(askSocket)
	file, err := os.Open("/etc/passwd")
	h.must(err)
	const served = "PAM: " + pamSocket + " sshd: " + principalsSocket
	want := func(says, pid, count string, files ...*os.File) {
		t.Helper()
		cmd := hostdCommand()
		cmd.Args[0] = activatedName
		cmd.ExtraFiles = files
		cmd.Env = append(os.Environ(), "LISTEN_PID="+pid, "LISTEN_FDS="+count)
		if got := wantExit(t, cmd, 0); !strings.Contains(got, says) {
			t.Errorf("got %q, want %q", got, says)
		}
	}
	want(served, "own", "2", principals, pam, other) // a descriptor beyond the count is not ours
	if !exists(pamSocket) || !exists(principalsSocket) {
		t.Error("the agent removed a socket of systemd")
	}
	want("only one of the two", "own", "1", pam)
	want("only one of the two", "own", "1", principals)
	want("unknown socket", "own", "2", pam, other)
	want("cannot use the sockets", "own", "2", pam, file)
	want("cannot use the sockets", "own", "two", pam, principals)

	want("unknown group "+helperAccount, "1", "2", pam, principals) // they are meant for another process
	h.write("/etc/group", helperAccount+":x:61098:\n")
	want(served, "", "")
}
