//go:build !linux

package web

import "net"

// peerUID cannot tell here, so the secret alone keeps other accounts out.
func peerUID(_, _ *net.TCPAddr) string { return "" }
