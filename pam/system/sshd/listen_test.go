//go:build root

package sshd

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/hosttest/ostest"
)

func TestListeningSocketsAreFoundByProcess(t *testing.T) {
	// The second is an IPv6 socket wherever the kernel has IPv6.
	for _, address := range []string{"127.0.0.1:0", ":0"} {
		t.Run(address, func(t *testing.T) { wantListenerFound(t, address) })
	}
}

func wantListenerFound(t *testing.T, address string) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	sockets, err := listening()
	if got := heldBy(sockets, "/proc/self"); err != nil || len(got) != 1 || got[0].String() != l.Addr().String() {
		t.Errorf("this process listens at %v, %v; want %v", got, err, l.Addr())
	}
}

// listenAs listens on a TCP port, and makes the socket appear in the given process directory of the fake /proc. It
// returns the address.
func listenAs(o *ostest.OS, process string) string {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	o.Must(err)
	file, err := l.File()
	o.Must(err)
	o.Cleanup(func() { o.Must(file.Close(), l.Close()) })
	target, err := os.Readlink(fmt.Sprint("/proc/self/fd/", file.Fd()))
	o.Must(err)
	o.Link(process+"/fd/3", target)
	return l.Addr().String()
}

func TestListenAddressesIncludeSystemdSocketsAndServersStartedLater(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"systemd's sockets count unless the socket unit is inactive": func(o *ostest.OS) {
			own := listenAs(o, o.AddProcess(10, "/usr/sbin/sshd", "sshd"))
			listenAs(o, systemdProcess)
			systemd := o.StartSystemd()
			for want, states := range map[int][]map[string]any{1: {{"ActiveState": "inactive"}},
				2: {{"ActiveState": "active"}, nil}} {
				for _, state := range states {
					systemd.Set("ssh.socket", state)
					got, err := Addresses(o.Context(), o.Platform.SSH)
					if err != nil || len(got) != want || !strings.Contains(fmt.Sprint(got), own) {
						o.Errorf("%v: %v, %v", state, got, err)
					}
				}
			}
			o.Remove("/proc/self/ns")
			_, err := Addresses(o.Context(), o.Platform.SSH)
			o.WantError(err, "/proc/self/ns")
		},
		"a server that starts later is noticed": func(o *ostest.OS) {
			var listeners Listeners
			if got := listeners.Describe(); len(got) != 1 {
				o.Errorf("before: %q", got)
			}
			address := listenAs(o, o.AddProcess(10, "/usr/sbin/sshd", "sshd -f /two"))
			listeners.askedAt = time.Time{}
			if got := listeners.Describe(); !slices.Contains(got, "[-f /two] ["+address+"]") {
				o.Errorf("after: %q", got)
			}
		},
	})
}

func TestNetlinkSocketListsAndErrorsAreParsed(t *testing.T) {
	message := func(kind uint16, body []byte) []byte {
		b := binary.NativeEndian.AppendUint16(binary.NativeEndian.AppendUint32(nil, uint32(16+len(body))), kind)
		return slices.Concat(b, make([]byte, 10), body)
	}
	body := make([]byte, diagEnd)
	body[0] = unix.AF_INET6
	body[diagPort+1] = 22
	body[diagAddress+15] = 1
	ipv6 := message(tcpDiagGetSock, body)
	end := message(unix.NLMSG_DONE, nil)
	denied := -int32(unix.EPERM)
	for sentence, c := range map[string]struct {
		datagram []byte
		found    string
		done     bool
		err      error
	}{
		"more follows": {ipv6, "[::1]:22", false, nil},
		"the last":     {slices.Concat(ipv6, end), "[::1]:22", true, nil},
		"other messages": {slices.Concat(message(unix.NLMSG_NOOP, body), message(tcpDiagGetSock, nil), end), "",
			true, nil},
		"an error": {message(unix.NLMSG_ERROR, binary.NativeEndian.AppendUint32(nil, uint32(denied))), "",
			false, unix.EPERM},
		"an empty error": {message(unix.NLMSG_ERROR, nil), "", false, nil},
		"cut off":        {ipv6[:20], "", false, unix.EBADMSG},
		"no length":      {make([]byte, 16), "", false, unix.EBADMSG},
	} {
		var sockets []socket
		done, err := readDump(c.datagram, &sockets)
		found := ""
		for _, s := range sockets {
			found += s.at.String()
		}
		if found != c.found || done != c.done || !errors.Is(err, c.err) {
			t.Errorf("%s: %q, %v, %v", sentence, found, done, err)
		}
	}
}

// The kernel's answer takes several datagrams.
func TestManyListeningSocketsAreAllFound(t *testing.T) {
	const many = 200
	for range many {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
	}
	if sockets, err := listening(); err != nil || len(heldBy(sockets, "/proc/self")) != many {
		t.Errorf("found %d, %v", len(heldBy(sockets, "/proc/self")), err)
	}
}
