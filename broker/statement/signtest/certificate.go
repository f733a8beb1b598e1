package signtest

import (
	"crypto/rand"
	"slices"

	"golang.org/x/crypto/ssh"
)

// SignCertificate is like ssh.Certificate.SignCert, but also signs a certificate that has no principals or an empty
// principal. Tests use it to forge such certificates as an attacker would.
func SignCertificate(c *ssh.Certificate, ca ssh.Signer) error {
	principals := c.ValidPrincipals
	if len(principals) > 0 && !slices.Contains(principals, "") {
		return c.SignCert(rand.Reader, ca)
	}
	c.SignatureKey = ca.PublicKey()
	c.Signature = nil
	unsigned := c.Marshal()
	// Leave out the last four bytes, which are the length prefix of the still empty signature field.
	signature, err := ca.Sign(rand.Reader, unsigned[:len(unsigned)-4])
	c.Signature = signature
	return err
}
