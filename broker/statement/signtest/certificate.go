package signtest

import (
	"crypto/rand"
	"slices"

	"golang.org/x/crypto/ssh"
)

// SignCertificate is SignCert, but also signs a certificate without principals or with an empty one, as an attacker would.
func SignCertificate(c *ssh.Certificate, ca ssh.Signer) error {
	principals := c.ValidPrincipals
	if len(principals) > 0 && !slices.Contains(principals, "") {
		return c.SignCert(rand.Reader, ca)
	}
	c.SignatureKey = ca.PublicKey()
	c.Signature = nil
	unsigned := c.Marshal()
	signature, err := ca.Sign(rand.Reader, unsigned[:len(unsigned)-4]) // without the length of the empty signature
	c.Signature = signature
	return err
}
