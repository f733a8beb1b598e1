package signer_test

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/certs"
	"pim-ssh/certs/signer"
)

const (
	from      statement.Time = 1795420800 // 2026-11-23T08:00:00Z
	until                    = from + 3600
	principal                = "pim-g-7k2m4abcdefghijklmnopqrstu"
)

var laptop, ca = signtest.Ed25519("laptop"), signtest.Ed25519("ca")

func spec() signer.Spec {
	return signer.Spec{Principal: principal, Key: signtest.Public(laptop), From: from, Until: until, Serial: 42,
		KeyID: "g-7k2m4:alice"}
}

// issued signs spec() and returns the parsed certificate.
func issued(t *testing.T) *ssh.Certificate {
	t.Helper()
	line, err := signer.Sign(rand.Reader, spec(), ca)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := certs.Parse(line)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

// TestSignRefusesInvalidCertificateParameters tries wrong principals, times, options and extensions, and weak keys.
func TestSignRefusesInvalidCertificateParameters(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*signer.Spec)
		want string
	}{
		"the zero spec":               {func(s *signer.Spec) { *s = signer.Spec{} }, "principal"},
		"no principal":                {func(s *signer.Spec) { s.Principal = "" }, "principal"},
		"principal root":              {func(s *signer.Spec) { s.Principal = "root" }, "principal"},
		"a principal with a comma":    {func(s *signer.Spec) { s.Principal = principal[:25] + ",root,a" }, "principal"},
		"a principal of two":          {func(s *signer.Spec) { s.Principal = principal + "," + principal }, "principal"},
		"a principal with a newline":  {func(s *signer.Spec) { s.Principal = principal[:31] + "\n" }, "principal"},
		"a principal in upper case":   {func(s *signer.Spec) { s.Principal = strings.ToUpper(principal) }, "principal"},
		"a principal with a wildcard": {func(s *signer.Spec) { s.Principal = "pim-g-*" }, "principal"},
		"a principal one byte short":  {func(s *signer.Spec) { s.Principal = principal[:31] }, "principal"},
		"a principal one byte long":   {func(s *signer.Spec) { s.Principal = principal + "a" }, "principal"},
		"a principal with a digit 1":  {func(s *signer.Spec) { s.Principal = principal[:31] + "1" }, "principal"},
		"no key":                      {func(s *signer.Spec) { s.Key = "" }, "key"},
		"a key of rsa 2048": {func(s *signer.Spec) { s.Key = raw(signtest.RSA(2048).PublicKey()) },
			"2048 bits"},
		"a certificate for a key": {func(s *signer.Spec) {
			s.Key = raw(issued(t))
		}, "key of type"},
		"no beginning":                {func(s *signer.Spec) { s.From = 0 }, "window"},
		"no end":                      {func(s *signer.Spec) { s.Until = 0 }, "window"},
		"an end before the beginning": {func(s *signer.Spec) { s.Until = s.From - 1 }, "window"},
		"an empty window":             {func(s *signer.Spec) { s.Until = s.From }, "window"},
		"a window of ten years": {func(s *signer.Spec) { s.Until = s.From.Add(10 * statement.MaxLifetime) },
			"longer"},
		"a beginning before 1970": {func(s *signer.Spec) { s.From = -1 }, "window"},
		"no serial":               {func(s *signer.Spec) { s.Serial = 0 }, "serial"},
		"no key id":               {func(s *signer.Spec) { s.KeyID = "" }, "key id"},
		"a key id that breaks the log": {func(s *signer.Spec) { s.KeyID = "alice\nAccepted publickey for root" },
			"key id"},
		"a key id with a quote": {func(s *signer.Spec) { s.KeyID = `alice" (serial 1)` }, "key id"},
		"a key id without end":  {func(s *signer.Spec) { s.KeyID = strings.Repeat("a", 201) }, "key id"},
	} {
		s := spec()
		c.edit(&s)
		if cert, err := signer.Draft(s); err == nil || cert != nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: drafted %v, %v; want %q", name, cert, err, c.want)
		}
		if line, err := signer.Sign(rand.Reader, s, ca); err == nil || line != nil {
			t.Errorf("%s: signed %s", name, line)
		}
	}
}

func TestEveryUsersNameFitsIntoAKeyID(t *testing.T) {
	for char := range 256 {
		s := spec()
		name := statement.EscapeName(strings.Repeat("z"+string(rune(char)), 60), "subject")
		s.KeyID = name + "@" + strings.Repeat("i", 31) + ":g-" + strings.Repeat("a", 26)
		if _, err := signer.Draft(s); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCertificateContainsOnlyRequestedFields(t *testing.T) {
	cert, err := signer.Draft(spec())
	if err != nil {
		t.Fatal(err)
	}
	if cert.CertType != ssh.UserCert || fmt.Sprint(cert.ValidPrincipals) != "["+principal+"]" || cert.Serial != 42 ||
		len(cert.CriticalOptions) != 0 || fmt.Sprint(cert.Extensions) != "map[permit-pty:]" ||
		cert.ValidAfter != uint64(from) || cert.ValidBefore != uint64(until) || cert.KeyId != "g-7k2m4:alice" {
		t.Errorf("drafted %+v", cert)
	}
}

type brokenCA struct {
	ssh.Signer
	sign func([]byte) (*ssh.Signature, error)
}

func (b brokenCA) Sign(_ io.Reader, data []byte) (*ssh.Signature, error) { return b.sign(data) }

func TestSigningFailsIfTheCAReturnsAWeakOrInvalidSignature(t *testing.T) {
	certificate := issued(t)
	for name, c := range map[string]ssh.Signer{
		"none":          nil,
		"a weak one":    signtest.RSA(2048),
		"a certificate": certificateKey{ca, certificate},
		"signing something else": brokenCA{ca, func([]byte) (*ssh.Signature, error) {
			return ca.Sign(rand.Reader, []byte("x"))
		}},
		"signing with another key": brokenCA{ca, func(d []byte) (*ssh.Signature, error) {
			return laptop.Sign(rand.Reader, d)
		}},
		"rsa with sha1": brokenCA{signtest.RSA(3072), func(d []byte) (*ssh.Signature, error) {
			return signtest.RSA(3072).SignWithAlgorithm(rand.Reader, d, ssh.KeyAlgoRSA)
		}},
		"adding data after it": brokenCA{ca, func(d []byte) (*ssh.Signature, error) {
			sig, err := ca.Sign(rand.Reader, d)
			sig.Rest = []byte{1}
			return sig, err
		}},
		"out of order": brokenCA{ca, func([]byte) (*ssh.Signature, error) { return nil, io.ErrUnexpectedEOF }},
	} {
		if line, err := signer.Sign(rand.Reader, spec(), c); err == nil || line != nil {
			t.Errorf("%s: signed %s", name, line)
		}
	}
	if _, err := signer.Sign(bytes.NewReader(nil), spec(), ca); err == nil {
		t.Error("signed without randomness for the nonce")
	}
}

// certificateKey is a signer that has a certificate as its public key.
type certificateKey struct {
	ssh.Signer
	certificate *ssh.Certificate
}

func (o certificateKey) PublicKey() ssh.PublicKey { return o.certificate }

// TestSSHKeygenReadsOurCertificates has ssh-keygen print certificates for every type of key and CA.
func TestSSHKeygenReadsOurCertificates(t *testing.T) {
	for caName, caSigner := range signtest.AllTypes("ca") {
		for keyName, holder := range signtest.AllTypes("laptop") {
			t.Run(keyName+" by "+caName, func(t *testing.T) {
				s := spec()
				s.Key = signtest.Public(holder)
				line, err := signer.Sign(rand.Reader, s, caSigner)
				if err != nil {
					t.Fatal(err)
				}
				got := keygenShows(t, line)
				for _, want := range []string{
					"user certificate\n", "Public key: ", s.Key.Fingerprint() + "\n",
					signtest.Public(caSigner).Fingerprint() + " (using ",
					`Key ID: "g-7k2m4:alice"`, "Serial: 42\n",
					"Valid: from 2026-11-23T08:00:00 to 2026-11-23T09:00:00\n",
					"Principals: \n                " + principal +
						"\n        Critical Options: (none)\n        Extensions: \n                permit-pty\n",
				} {
					if !strings.Contains(got, want) {
						t.Errorf("no %q in\n%s", want, got)
					}
				}
				if !strings.HasSuffix(got, "permit-pty\n") {
					t.Errorf("more than permit-pty in\n%s", got)
				}
			})
		}
	}
}

func keygenShows(t *testing.T, line []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "x-cert.pub")
	if err := os.WriteFile(path, line, 0o600); err != nil {
		t.Fatal(err)
	}
	show := exec.Command("ssh-keygen", "-L", "-f", path)
	show.Env = append(os.Environ(), "TZ=UTC")
	out, err := show.CombinedOutput()
	if err != nil {
		t.Fatalf("ssh-keygen -L: %v: %s", err, out)
	}
	return string(out)
}

func raw(public ssh.PublicKey) statement.Key {
	return statement.Key(strings.TrimSuffix(string(ssh.MarshalAuthorizedKey(public)), "\n"))
}
