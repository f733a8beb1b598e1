package mobile

import (
	"crypto/tls"
	"fmt"
	"sync/atomic"
	"time"

	"pim-ssh/broker/lib/bounded"
)

// certificate is the server's TLS certificate. Another program renews the files on disk.
type certificate struct {
	file, keyFile string
	served        atomic.Pointer[tls.Certificate]
}

// load reads the certificate and key, and starts serving them if they match and are currently valid for host. Otherwise
// it keeps the previous certificate, since a renewal may have written only one of the files so far.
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
