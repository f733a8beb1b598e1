package statement_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/pem"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestGeneratedKeysOfEachTypeCanBeParsedAgain(t *testing.T) {
	for name, want := range map[string]string{"ed25519": ssh.CertAlgoED25519v01, "ecdsa": ssh.CertAlgoECDSA384v01} {
		var keyType statement.KeyType
		if err := keyType.Set(name); err != nil || keyType.CertificateAlgorithm() != want || keyType.Flag() != name {
			t.Fatalf("%s: %s, %v", name, keyType.CertificateAlgorithm(), err)
		}
		private, public, err := keyType.NewKey(rand.Reader)
		if err != nil || !public.Is(keyType) {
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

func TestUnsupportedKeyTypesAreRefusedByName(t *testing.T) {
	var none statement.KeyType
	if none.Set("rsa") == nil || none.Set("") == nil {
		t.Errorf("%q was taken", none)
	}
	if _, _, err := none.NewKey(rand.Reader); err == nil {
		t.Error("made a key of no type")
	}
	for _, name := range []string{"ssh-mldsa87-p384", "sk-ecdsa-sha2-nistp384@openssh.com", ssh.KeyAlgoMLDSA65} {
		blob := ssh.Marshal(struct{ Name, Key string }{name, strings.Repeat("k", 2700)})
		_, err := statement.ParseKey(name + " " + base64.StdEncoding.EncodeToString(blob))
		if err == nil || !strings.Contains(err.Error(), `"`+name+`": not accepted`) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestEachNewKeyTypeSignsAndHasOnlyItsOwnUses(t *testing.T) {
	p384, _, _ := statement.P384.NewKey(rand.Reader)
	mldsa, _, _ := statement.MLDSA44.NewKey(rand.Reader)
	p521, _ := ecdsa.GenerateKey(elliptic.P521(), rand.Reader)
	composite, _ := ssh.GenerateCompositeKey(ssh.KeyAlgoMLDSA44Ed25519)
	for uses, private := range map[statement.Use]any{
		statement.ForUser | statement.ForOpenSSH | statement.ForHost: p384,
		statement.ForUser | statement.ForOpenSSH:                     p521,
		statement.ForUser:                                            composite,
		statement.ForBroker:                                          mldsa,
	} {
		signer, err := ssh.NewSignerFromKey(private)
		if err != nil {
			t.Fatal(err)
		}
		key := signtest.Public(signer)
		proof, err := statement.SignPayload(statement.KindPolicy, []byte("{}"), signer)
		if signers, _ := statement.OpenPayload(statement.KindPolicy, proof); err != nil || signers[0].Key != key {
			t.Errorf("%s cannot sign: %v", key.Type(), err)
		}
		if !key.IsNewType() || key.Is256Bit() {
			t.Errorf("%s counts as an old type", key.Type())
		}
		for use := statement.ForUser; use <= statement.ForBroker; use <<= 1 {
			if _, err := use.Parse(string(key)); (err == nil) != (uses&use != 0) {
				t.Errorf("%s for use %d: %v", key.Type(), use, err)
			}
		}
	}
}

// Token files and join codes store only a seed, so these fingerprints must never change.
func TestSeedAlwaysGivesTheSameKey(t *testing.T) {
	seed := bytes.Repeat([]byte{7}, statement.SeedSize)
	for keyType, want := range map[statement.KeyType]string{
		statement.Ed25519: "SHA256:z/fSv0Z0RZS+Lccbc6ZoOWwt/fbj1VFJGSBKQbo4icE",
		statement.P384:    "SHA256:UtXEs0GEyzhgEmRyCf5CKmJWLBu6XJmAkQLCPL9wmXs",
	} {
		_, key, err := keyType.FromSeed(seed)
		if key.Fingerprint() != want {
			t.Errorf("%s: got %s, %v", keyType, key.Fingerprint(), err)
		}
		if _, err := key.SignerFromSeed(make([]byte, statement.SeedSize)); err == nil {
			t.Errorf("%s: another seed gives its private key", keyType)
		}
	}
}
