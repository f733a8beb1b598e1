package certs

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// maxLine is the longest certificate line that Parse accepts, in bytes. It is about twice what an 8192-bit RSA key and
// CA need.
const maxLine = 12 << 10

// PermitPTY is the extension that every certificate has.
const PermitPTY = "permit-pty"

// Want is what a certificate must have. Its zero value matches no certificate.
type Want struct {
	Principal string          // the certificate's only principal: "pim-" followed by the grant ID
	Keys      []statement.Key // the keys that may be certified, from the grant holder's signed messages
	From      statement.Time  // the grant's window; the certificate must not be valid outside it
	Until     statement.Time
	CAs       []statement.Key // the CA keys of the brokers in the current policy

	Extensions []string // allowed in addition to permit-pty
}

// Parse reads one line "type base64", with or without a newline at its end, in canonical form only: no options, no
// comment. Call Check before trusting the result.
func Parse(line []byte) (*ssh.Certificate, error) {
	if len(line) > maxLine {
		return nil, fmt.Errorf("certificate: %d bytes is over the limit of %d", len(line), maxLine)
	}
	name, text, ok := bytes.Cut(bytes.TrimSuffix(line, []byte("\n")), []byte(" "))
	if !ok {
		return nil, errors.New("certificate: expected a type and base64 data")
	}

	blob, err := base64.StdEncoding.Strict().DecodeString(string(text))
	if err != nil {
		return nil, fmt.Errorf("certificate: %w", err)
	}
	public, err := ssh.ParsePublicKey(blob)
	if err != nil {
		return nil, fmt.Errorf("certificate: %w", err)
	}
	cert, ok := public.(*ssh.Certificate)
	if !ok {
		return nil, fmt.Errorf("certificate: got a plain key of type %s, not a certificate", public.Type())
	}

	// Reject unsupported key types first. The code below tests for canonical form by encoding the certificate again and
	// comparing the bytes, which is reliable only for the supported types.
	if _, err := statement.KeyOf(cert.Key); err != nil {
		return nil, fmt.Errorf("certificate: %w", err)
	}
	if _, err := statement.KeyOf(cert.SignatureKey); err != nil {
		return nil, fmt.Errorf("certificate: ca: %w", err)
	}

	// Check for line breaks explicitly, because Go's base64 decoder ignores them even in strict mode.
	canonical := cert.Type() == string(name) && bytes.Equal(cert.Marshal(), blob) && !bytes.ContainsAny(text, "\r\n")
	if !canonical {
		return nil, errors.New("certificate: not in canonical form")
	}
	return cert, nil
}

// Check returns an error unless a certificate has the wanted contents, is signed by one of want.CAs, and is valid at
// the given time. To check a certificate before its window opens, pass the window's start.
func Check(cert *ssh.Certificate, want Want, now statement.Time) error {
	if cert == nil || cert.Key == nil || cert.SignatureKey == nil || cert.Signature == nil {
		return errors.New("the certificate is missing")
	}
	if err := want.checkContents(cert); err != nil {
		return err
	}

	ca, err := statement.KeyOf(cert.SignatureKey)
	if err != nil {
		return fmt.Errorf("certificate: ca: %w", err)
	}
	if !slices.Contains(want.CAs, ca) {
		return fmt.Errorf("certificate: signed by %s, which is not the CA of a broker in the policy", ca.Fingerprint())
	}
	if err := checkAlgorithm(ca, cert.Signature); err != nil {
		return err
	}

	// These conversions cannot overflow, because checkContents has checked that both times lie within the grant's
	// window.
	validAfter := statement.Time(cert.ValidAfter)
	validBefore := statement.Time(cert.ValidBefore)
	if now < validAfter || now < want.From {
		return fmt.Errorf("certificate: not valid before %s", validAfter)
	}
	if now >= validBefore || now >= want.Until {
		return fmt.Errorf("certificate: expired at %s", validBefore)
	}

	// CheckCert verifies the CA's signature.
	checker := ssh.CertChecker{Clock: now.Std}
	if err := checker.CheckCert(want.Principal, cert); err != nil {
		return fmt.Errorf("certificate: %w", err)
	}
	return nil
}

// checkContents checks everything but the signature and the clock.
func (w Want) checkContents(cert *ssh.Certificate) error {
	if _, err := broker.ParsePrincipal(w.Principal); err != nil {
		return fmt.Errorf("certificate: principal: %w", err)
	}
	if cert.CertType != ssh.UserCert {
		return fmt.Errorf("certificate: type %d: expected a user certificate", cert.CertType)
	}
	if len(cert.ValidPrincipals) != 1 || cert.ValidPrincipals[0] != w.Principal {
		return fmt.Errorf("certificate: principals %.120q: expected exactly %s", cert.ValidPrincipals, w.Principal)
	}

	key, err := statement.KeyOf(cert.Key)
	if err != nil {
		return fmt.Errorf("certificate: %w", err)
	}
	if !slices.Contains(w.Keys, key) {
		return fmt.Errorf("certificate: for key %s, which the grant's holder did not name", key.Fingerprint())
	}

	if len(cert.CriticalOptions) != 0 {
		return errors.New("certificate: carries critical options")
	}
	for name, value := range cert.Extensions {
		permitted := name == PermitPTY || slices.Contains(w.Extensions, name)
		if !permitted || value != "" {
			return errors.New("certificate: carries extensions beyond permit-pty and what the role permits")
		}
	}
	if len(cert.Reserved) != 0 {
		return errors.New("certificate: carries data in its reserved field")
	}

	if w.From <= 0 || w.Until <= w.From {
		return fmt.Errorf("certificate: the window from %s until %s is empty", w.From, w.Until)
	}
	if cert.ValidAfter < uint64(w.From) || cert.ValidBefore > uint64(w.Until) || cert.ValidAfter >= cert.ValidBefore {
		return fmt.Errorf("certificate: valid outside the window from %s until %s", w.From, w.Until)
	}
	return nil
}

// checkAlgorithm checks that the signature algorithm matches the CA's key, and refuses ssh-rsa (SHA-1).
//
// Extra data after the signature is allowed only if the CA is a FIDO2 security key. That data has flags, such as
// whether the key was touched. Like OpenSSH, we ignore them, because touching the CA's key proves nothing about the
// user who logs in.
func checkAlgorithm(ca statement.Key, sig *ssh.Signature) error {
	allowed := []string{ca.Type()}
	if ca.Type() == ssh.KeyAlgoRSA {
		allowed = []string{ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256}
	}
	if !slices.Contains(allowed, sig.Format) {
		return fmt.Errorf("certificate: signature algorithm %.40q does not match a CA of type %s", sig.Format, ca.Type())
	}
	if !ca.SecurityKey() && len(sig.Rest) != 0 {
		return errors.New("certificate: data after the signature")
	}
	return nil
}
