package statement_test

import (
	"bytes"
	"encoding/json/v2"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// FuzzOpen opens arbitrary proofs. Whatever opens must be canonical and have only signatures from the seed corpus.
func FuzzOpen(f *testing.F) {
	for _, b := range append(bodies(f), oneCommand()) {
		wire, err := json.Marshal(sign(f, b, signers(b.Header().Kind, signtest.SecurityEd25519("alice"))...))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(wire)
	}
	f.Fuzz(func(t *testing.T, wire []byte) {
		p, err := statement.ParseProof(wire)
		if err != nil {
			return
		}
		opened, err := statement.Open(p)
		if err != nil {
			return
		}
		again, err := statement.Encode(opened.Body)
		if err != nil || !bytes.Equal(again, p.Payload) {
			t.Errorf("two spellings: %q and %q (%v)", p.Payload, again, err)
		}
	})
}

// FuzzPayload signs arbitrary payloads, so that the checks after the signature run too.
func FuzzPayload(f *testing.F) {
	for _, b := range append(bodies(f), oneCommand()) {
		payload, err := statement.Encode(b)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(payload)
	}
	alice := signtest.Ed25519("alice")
	f.Fuzz(func(t *testing.T, payload []byte) {
		var head struct {
			Kind statement.Kind `json:"kind"`
		}
		if json.Unmarshal(payload, &head) != nil || len(payload) == 0 {
			return
		}
		blob := signWithEdits(t, payload, head.Kind.Namespace(), "sha512", alice)
		opened, err := statement.Open(statement.Proof{Payload: payload, Signatures: [][]byte{blob}})
		if err != nil {
			return
		}
		again, err := statement.Encode(opened.Body)
		if err != nil || !bytes.Equal(again, payload) {
			t.Errorf("two spellings: %q and %q (%v)", payload, again, err)
		}
	})
}

// FuzzParseKey searches for a key with two encodings.
func FuzzParseKey(f *testing.F) {
	for _, s := range signtest.AllTypes("alice") {
		f.Add(string(signtest.Public(s)))
	}
	// ParseKey reads Ed25519 keys without package ssh, so try near misses of one.
	name, text, _ := strings.Cut(string(signtest.Public(signtest.Ed25519("alice"))), " ")
	for _, other := range []string{text + "\n", "\r" + text, text + "AAAA", text[:len(text)-4], text[:len(text)-2] + "=="} {
		f.Add(name + " " + other)
	}
	f.Add("ssh-rsa " + text)
	f.Fuzz(func(t *testing.T, s string) {
		k, err := statement.ParseKey(s)
		if err != nil {
			return
		}
		again, err := statement.KeyOf(k.Public())
		if err != nil || again != k || string(k) != s {
			t.Errorf("%q is %q, then %q (%v)", s, k, again, err)
		}
	})
}
