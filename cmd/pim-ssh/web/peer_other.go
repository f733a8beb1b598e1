//go:build !linux

package web

import "net"

// fromOtherAccount cannot tell here: the secret alone keeps other accounts out.
func fromOtherAccount(net.Conn, int) bool { return false }
