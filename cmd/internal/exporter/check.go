package exporter

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
)

var errNeedsTLS = errors.New("a non-loopback address requires TLS: set cert and key, or listen on 127.0.0.1")

// certificate loads the certificate. It returns nil if the settings name none.
func (c Config) certificate() (*tls.Certificate, error) {
	if c.Cert == "" {
		return nil, nil
	}
	pair, err := tls.LoadX509KeyPair(c.Cert, cmp.Or(c.Key, c.Cert))
	return &pair, err
}

// CheckTLS returns an error if the certificate cannot be loaded, or if there is none and the address requires one. It
// does not resolve host names.
func (c Config) CheckTLS() error {
	if certificate, err := c.certificate(); certificate != nil {
		return err
	}
	host, _, err := net.SplitHostPort(c.Listen)
	ip, _ := netip.ParseAddr(host)
	if err == nil && (host == "" || ip.IsValid() && !ip.IsLoopback()) {
		return errNeedsTLS
	}
	return nil
}
