package keys

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// TestMessagesCanBeSignedThroughSSHKeygen with a plain key, which needs no hardware.
func TestMessagesCanBeSignedThroughSSHKeygen(t *testing.T) {
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.NewSignerFromKey(private)
	if err != nil {
		t.Fatal(err)
	}
	plain, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		t.Fatal(err)
	}
	encrypted, err := ssh.MarshalPrivateKeyWithPassphrase(private, "", []byte("secret"))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		block *pem.Block
		want  broker.Kind // "": it signs
	}{"a key file": {plain, ""}, "an encrypted one, and nobody to ask": {encrypted, broker.Denied}} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "id")
			if err := os.WriteFile(path, pem.EncodeToMemory(c.block), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path+".pub", ssh.MarshalAuthorizedKey(signer.PublicKey()), 0o644); err != nil {
				t.Fatal(err)
			}
			k := &keygenSigner{path: path, public: signer.PublicKey(), inAgent: lockedSigner{signer}, finder: testFinder(t)}
			proof, err := k.SignPayload(t.Context(), statement.KindRequest, []byte("words"))
			if broker.KindOf(err) != c.want || (err == nil) != (c.want == "") {
				t.Fatalf("%v, want kind %q", err, c.want)
			}
			if signers, _ := statement.OpenPayload(statement.KindRequest, proof); c.want == "" &&
				signers[0].Key.Fingerprint() != ssh.FingerprintSHA256(signer.PublicKey()) {
				t.Errorf("signed by %v", signers)
			}
		})
	}
}

// lockedSigner is a key in an ssh-agent that cannot ask for the PIN.
type lockedSigner struct{ ssh.Signer }

func (lockedSigner) Sign(io.Reader, []byte) (*ssh.Signature, error) {
	return nil, errors.New("agent refused operation")
}

func FuzzRequiresPIN(f *testing.F) {
	public := signtest.SecurityEd25519("alice").PublicKey()
	twice := bytes.Repeat(public.Marshal(), 2)
	f.Add(twice)
	f.Add(append(twice, 0x05))
	f.Add(append(public.Marshal(), 0x05))
	f.Fuzz(func(t *testing.T, data []byte) {
		requiresPIN(data, public)
		file := pem.EncodeToMemory(&pem.Block{Type: "OPENSSH PRIVATE KEY", Bytes: data})
		if requiresPIN(file, public) && bytes.Count(data, public.Marshal()) != 2 {
			t.Error("found flags in a file without a readable private part")
		}
	})
}
