package mobile

import (
	"crypto/tls"
	"fmt"
	"sync/atomic"
	"time"

	"pim-ssh/broker/bounded"
)

// certificate is the server's TLS certificate, which somebody else renews on the disk.
type certificate struct {
	file, keyFile string
	served        atomic.Pointer[tls.Certificate]
}

// load reads both files, and serves them if they fit each other, the host name and the time. Otherwise the certificate
// from before stays: a renewal writes its two files one after the other.
func (c *certificate) load(host string, now time.Time) error {
	pair, err := bounded.ReadKeyPair(c.file, c.keyFile, tls.X509KeyPair)
	if err != nil {
		return fmt.Errorf("cannot use %s with the key %s: %w", c.file, c.keyFile, err)
	}
	if err := pair.Leaf.VerifyHostname(host); err != nil {
		return fmt.Errorf("%s does not match the host name under page: in the policy: %w", c.file, err)
	}
	if leaf := pair.Leaf; now.Before(leaf.NotBefore) || now.After(leaf.NotAfter) {
		return fmt.Errorf("%s is only valid from %s to %s, but this machine's clock shows %s", c.file,
			leaf.NotBefore.Format(time.RFC3339), leaf.NotAfter.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	c.served.Store(&pair)
	return nil
}

func (c *certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return c.served.Load(), nil
}
