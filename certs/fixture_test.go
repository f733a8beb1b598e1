package certs_test

import (
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/certs"
)

const (
	from      statement.Time = 1795420800 // 2026-11-23T08:00:00Z
	until                    = from + 3600
	principal                = "pim-g-7k2m4abcdefghijklmnopqrstu"
	another                  = "pim-g-aaaaaaaaaaaaaaaaaaaaaaaaaa"
)

var (
	laptop = signtest.Ed25519("laptop")
	ca     = signtest.Ed25519("ca")
)

func want() certs.Want {
	return certs.Want{Principal: principal, Keys: []statement.Key{signtest.Public(laptop)}, From: from, Until: until,
		CAs: []statement.Key{signtest.Public(ca)}}
}

// signCertificate signs a good certificate after an edit, as an attacker with the CA key could.
func signCertificate(t testing.TB, by ssh.Signer, edit func(*ssh.Certificate)) *ssh.Certificate {
	t.Helper()
	cert := &ssh.Certificate{Key: laptop.PublicKey(), Serial: 42, CertType: ssh.UserCert, KeyId: "g-7k2m4:alice",
		ValidPrincipals: []string{principal}, ValidAfter: uint64(from), ValidBefore: uint64(until),
		Permissions: ssh.Permissions{Extensions: map[string]string{certs.PermitPTY: ""}}}
	edit(cert)
	if err := signtest.SignCertificate(cert, by); err != nil {
		t.Fatal(err)
	}
	return cert
}

func raw(public ssh.PublicKey) statement.Key {
	return statement.Key(strings.TrimSuffix(string(ssh.MarshalAuthorizedKey(public)), "\n"))
}
