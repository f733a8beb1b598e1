package exporter

import (
	"cmp"
	"crypto/tls"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/cmd/internal/program"
)

// certificate loads the certificate. It returns nil if the settings name none.
func (c Config) certificate() (*tls.Certificate, error) {
	if c.Cert == "" {
		return nil, nil
	}
	pair, err := bounded.ReadKeyPair(c.Cert, cmp.Or(c.Key, c.Cert), tls.X509KeyPair)
	return &pair, err
}

// CheckTLS returns an error if the certificate cannot be loaded, or if there is none and the address requires one. It
// does not resolve host names.
func (c Config) CheckTLS() error {
	if certificate, err := c.certificate(); certificate != nil {
		return err
	}
	return program.CheckLoopback(c.Listen)
}
