package logtree

import (
	"bytes"
	"crypto/mldsa"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/mod/sumdb/note"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

type seededKey struct {
	ssh.Signer
	private *mldsa.PrivateKey
}

func (k seededKey) Seed() []byte { return k.private.Bytes() }

func newMLDSAKey(t *testing.T) seededKey {
	t.Helper()
	private, err := mldsa.GenerateKey(mldsa.MLDSA44())
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.NewSignerFromKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return seededKey{signer, private}
}

func TestMLDSASignatureCoversTheStateLine(t *testing.T) {
	key := newMLDSAKey(t)
	keys := map[statement.BrokerName]statement.Key{"b1": logKey("b1 log"), "b2": signtest.Public(key)}
	text := signed(t, head, key)
	if opened, err := Open(text, here, keys); err != nil || opened.Checkpoint != head || opened.Broker != "b2" {
		t.Fatalf("%+v, %v", opened, err)
	}
	altered := bytes.Replace(text, []byte(head.State.String()), []byte(here.String()), 1)
	if _, err := Open(altered, here, keys); err == nil {
		t.Error("another state is accepted")
	}
}

func TestWitnessesCanVerifyAnMLDSACheckpointWithTheStandardLibrary(t *testing.T) {
	key := newMLDSAKey(t)
	text, err := SignForWitnesses(head, 0, key)
	if err != nil {
		t.Fatal(err)
	}
	name := origin(here) + "/epoch-0"
	verifier, err := note.NewVerifier(fmt.Sprintf("%s+%08x+%s", name, keyHash(name, typeMLDSA44, key.PublicKey()),
		base64.StdEncoding.EncodeToString(append([]byte{6}, key.private.PublicKey().Bytes()...))))
	if err != nil {
		t.Fatal(err)
	}
	if opened, err := note.Open(text, note.VerifierList(verifier)); err != nil || strings.Count(opened.Text, "\n") != 3 {
		t.Errorf("%+v, %v", opened, err)
	}
}
