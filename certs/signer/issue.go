package signer

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/certs"
)

// Spec is the content of a certificate. The broker computes all of it from signed statements; clients choose nothing.
type Spec struct {
	Principal string         // "pim-" followed by the grant ID, as broker.Stem.Principal returns it
	Key       statement.Key  // a key that the holder listed in a signed message
	From      statement.Time // valid from, inclusive
	Until     statement.Time // valid until, exclusive: the end of the grant's window
	Serial    uint64         // the audit log index of the CertificateIssued event; log that event before signing
	KeyID     string         // what sshd logs: 1 to 200 of a-z A-Z 0-9 and . _ - : @ = + ' % ~

	Extensions []string // extensions in addition to permit-pty
}

const (
	keyIDSet = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-:@=+'%~"
	maxKeyID = 200 // enough for the longest SSO user name plus a grant ID
)

// draft validates a spec and returns its unsigned certificate.
func draft(s Spec) (*ssh.Certificate, error) {
	if err := s.check(); err != nil {
		return nil, fmt.Errorf("certificate: %w", err)
	}
	cert := &ssh.Certificate{
		Key:             s.Key.Public(),
		Serial:          s.Serial,
		CertType:        ssh.UserCert,
		KeyId:           s.KeyID,
		ValidPrincipals: []string{s.Principal},
		ValidAfter:      uint64(s.From),
		ValidBefore:     uint64(s.Until),
		Extensions:      map[string]string{certs.PermitPTY: ""},
	}
	for _, name := range s.Extensions {
		cert.Extensions[name] = ""
	}
	return cert, nil
}

// Sign builds a certificate and has the CA sign it. To detect a faulty CA, it then checks the result as a host would,
// unless the CA is a P-384 key file. It returns the certificate as one authorized_keys line, including the newline. The
// certificate's nonce is read from rand.
func Sign(rand io.Reader, s Spec, ca ssh.Signer) ([]byte, error) {
	if ca == nil {
		return nil, errors.New("certificate: no CA key to sign with")
	}
	by, err := statement.KeyOf(ca.PublicKey())
	if err != nil {
		return nil, fmt.Errorf("certificate: ca: %w", err)
	}

	cert, err := draft(s)
	if err != nil {
		return nil, err
	}
	if err := cert.SignCert(rand, ca); err != nil {
		return nil, fmt.Errorf("certificate: cannot sign: %w", err)
	}

	line := ssh.MarshalAuthorizedKey(cert)
	if _, isFile := ca.(p384File); isFile {
		return line, nil
	}
	again, err := certs.Parse(line)
	if err != nil {
		return nil, err
	}
	if err := certs.Check(again, s.want(by), s.From); err != nil {
		return nil, err
	}
	return line, nil
}

func (s Spec) check() error {
	if _, err := broker.ParsePrincipal(s.Principal); err != nil {
		return fmt.Errorf("principal: %w", err)
	}
	if _, err := statement.ParseKey(string(s.Key)); err != nil {
		return err
	}

	switch {
	case s.From <= 0 || s.Until <= s.From:
		return fmt.Errorf("the window from %s until %s is empty", s.From, s.Until)
	case s.Until.Sub(s.From) > statement.MaxLifetime:
		return fmt.Errorf("the window from %s until %s is longer than a year", s.From, s.Until)
	case s.Serial == 0:
		return errors.New("the serial number is missing: the audit log has no event for this certificate")
	case s.KeyID == "" || len(s.KeyID) > maxKeyID || strings.Trim(s.KeyID, keyIDSet) != "":
		return fmt.Errorf("key id %.40q: expected 1 to %d characters from letters, digits and . _ - : @ = + ' %% ~", s.KeyID, maxKeyID)
	}
	return nil
}

func (s Spec) want(ca statement.Key) certs.Want {
	return certs.Want{Principal: s.Principal, Keys: []statement.Key{s.Key}, From: s.From, Until: s.Until,
		CAs: []statement.Key{ca}, Extensions: s.Extensions}
}
