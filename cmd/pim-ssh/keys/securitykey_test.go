package keys

import (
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
	"pim-ssh/cmd/pim-ssh/term"
)

// TestSSHKeygenSignsStatements with a plain key, which needs no hardware.
func TestSSHKeygenSignsStatements(t *testing.T) {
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
			k := &keygenSigner{path: path, public: signer.PublicKey(), noInput: true, inAgent: lockedSigner{signer},
				term: term.New(t.Output(), t.Output(), term.Options{})}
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
