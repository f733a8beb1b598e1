package policyfile

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"strings"
	"testing"
	"unicode"

	"golang.org/x/crypto/ssh"
)

// Each key that is read can be written on one line with its comment, and reads back the same.
func FuzzReadKeys(f *testing.F) {
	public := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)).Public()
	key, err := ssh.NewPublicKey(public)
	if err != nil {
		f.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		f.Fatal(err)
	}
	line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
	f.Add([]byte(line))
	f.Add([]byte("# keys\r\nrestrict " + line + "\r\n" + line + " erin@\x1b[2Jlaptop\n"))
	f.Add([]byte("---- BEGIN SSH2 PUBLIC KEY ----\nComment: a\\\nb\n" + strings.Fields(line)[1] + "\n---- END SSH2 PUBLIC KEY ----\n"))
	f.Add(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, err := ReadKeys(data, func(error) {})
		if (err == nil) != (len(keys) > 0) {
			t.Fatalf("got %v and %v", keys, err)
		}
		for _, k := range keys {
			if again, err := parseKey(string(k.Key) + " " + k.Comment); err != nil || again != k.Key {
				t.Errorf("%q reads back as %q, %v", k, again, err)
			}
			if strings.ContainsFunc(k.Comment, func(c rune) bool { return !unicode.IsPrint(c) }) {
				t.Errorf("the comment %q is not printable", k.Comment)
			}
		}
	})
}

func TestEveryPEMBlockInAKeyFileIsRead(t *testing.T) {
	var data []byte
	for range 2 {
		public, _, _ := ed25519.GenerateKey(nil)
		der, err := x509.MarshalPKIXPublicKey(public)
		if err != nil {
			t.Fatal(err)
		}
		data = append(data, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})...)
	}
	keys, err := ReadKeys(data, func(err error) { t.Errorf("skipped: %v", err) })
	if err != nil || len(keys) != 2 || keys[0] == keys[1] {
		t.Errorf("got %v and %v, want two different keys", keys, err)
	}
}

func TestUnusableKeyIsReportedEvenIfFileAlsoHasAValidPEMKey(t *testing.T) {
	public, _, _ := ed25519.GenerateKey(nil)
	der, _ := x509.MarshalPKIXPublicKey(public)
	key, _ := ssh.NewPublicKey(public)
	data := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("ignored")}),
		[]byte(`from="10.0.0.1" `), ssh.MarshalAuthorizedKey(key))
	skipped := 0
	if keys, err := ReadKeys(data, func(error) { skipped++ }); err != nil || len(keys) != 1 || skipped != 1 {
		t.Errorf("got %v, %d skipped lines and %v; want one key and one skipped line", keys, skipped, err)
	}
}
