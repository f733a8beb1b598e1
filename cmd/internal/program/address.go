package program

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
)

// CheckAddress checks that an address from a settings file is empty or has the form HOST:PORT. It does not resolve the
// host name.
func CheckAddress(address string) error {
	if address == "" {
		return nil
	}
	_, port, err := net.SplitHostPort(address)
	if err == nil {
		_, err = net.LookupPort("tcp", port)
	}
	if err != nil {
		return fmt.Errorf(`invalid address %.80q: expected HOST:PORT or ":PORT"`, address)
	}
	return nil
}

// ErrNeedsTLS means that metrics would be served to the network without TLS.
var ErrNeedsTLS = errors.New("a non-loopback address requires TLS: set cert and key, or listen on 127.0.0.1")

// CheckLoopback returns ErrNeedsTLS if an address is certainly not a loopback address. It resolves no host name.
func CheckLoopback(address string) error {
	host, _, err := net.SplitHostPort(address)
	ip, _ := netip.ParseAddr(host)
	if err == nil && (host == "" || (ip.IsValid() && !ip.IsLoopback())) {
		return ErrNeedsTLS
	}
	return nil
}
