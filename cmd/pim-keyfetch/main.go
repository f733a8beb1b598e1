// Command pim-keyfetch fetches an identity provider's signing keys for a host's agent. It speaks TLS through a pipe
// that the agent passes to it. systemd starts one process for each connection to its socket. It has no settings and no
// files; see pim-keyfetch(8).
//
// The implementation is in pam/uplink/keyfetch.
package main

import (
	"context"
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/uplink/keyfetch"
)

func main() {
	conn, _ := net.FileConn(os.Stdin)
	root, isSocket := conn.(*net.UnixConn)
	if len(os.Args) > 1 || !isSocket {
		fmt.Fprintln(os.Stderr, "usage: pim-keyfetch takes no arguments; systemd starts it for pim-hostd; see pim-keyfetch(8)")
		os.Exit(2)
	}
	if err := run(root); err != nil {
		fmt.Fprintln(os.Stderr, "pim-keyfetch:", err)
		os.Exit(1)
	}
}

func run(root *net.UnixConn) error {
	// The process that reads another provider's answer has the same account.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return fmt.Errorf("cannot disable ptrace: %w", err)
	}
	return keyfetch.Answer(context.Background(), root)
}
