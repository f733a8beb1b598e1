package statement_test

import (
	"crypto/rand"
	"encoding/pem"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestGeneratedKeysOfEachTypeCanBeParsedAgain(t *testing.T) {
	for name, want := range map[string]string{"ed25519": ssh.CertAlgoED25519v01, "ecdsa": ssh.CertAlgoECDSA256v01} {
		var keyType statement.KeyType
		if err := keyType.Set(name); err != nil || keyType.CertificateAlgorithm() != want {
			t.Fatalf("%s: %s, %v", name, keyType.CertificateAlgorithm(), err)
		}
		private, public, err := keyType.NewKey(rand.Reader)
		if err != nil || public.Type() != keyType.Algorithm() {
			t.Fatalf("%s: %s, %v", name, public, err)
		}
		block, _ := ssh.MarshalPrivateKey(private, "")
		again, err := statement.ParsePrivateKey(pem.EncodeToMemory(block))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := statement.KeyOfPublic(again.Public()); got != public {
			t.Errorf("%s: read back as %s, %v", name, got, err)
		}
	}
}

func TestUnsupportedKeyTypesAreRefused(t *testing.T) {
	var none statement.KeyType
	if none.Set("rsa") == nil || none.Set("") == nil {
		t.Errorf("%q was taken", none)
	}
	if _, _, err := none.NewKey(rand.Reader); err == nil {
		t.Error("made a key of no type")
	}
	block, _ := ssh.MarshalPrivateKey(signtest.P384("other curve"), "")
	if _, err := statement.ParsePrivateKey(pem.EncodeToMemory(block)); err == nil {
		t.Error("read a key on P-384")
	}
}
