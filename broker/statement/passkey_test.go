package statement_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

var phone = signtest.NewPasskey("bob", "https://approve.example")

func tap(t testing.TB, phone signtest.Passkey, payload string) []byte {
	p, err := statement.SignPayload(statement.KindDecision, []byte(payload), phone)
	if err != nil {
		t.Fatal(err)
	}
	return p.Signatures[0]
}

func TestSSHKeygenVerifiesAPasskeysSignature(t *testing.T) {
	android := phone
	android.Origin = `https:\/\/approve.example`
	android.After = `,"androidPackageName":"com.android.chrome"}`
	for _, browser := range []signtest.Passkey{phone, android} {
		signature := tap(t, browser, "yes")
		verifyWithSSHKeygen(t, statement.KindDecision, []byte("yes"), signature, phone.Key())
		for payload, want := range map[string]bool{"yes": true, "no": false} {
			signers, err := statement.OpenPayload(statement.KindDecision, statement.Proof{Payload: []byte(payload), Signatures: [][]byte{signature}})
			if (err == nil) != want || (want && signers[0].Origin != phone.Origin) {
				t.Errorf("%s on %s: %+v, %v", payload, browser.Origin, signers, err)
			}
		}
	}
}

// editedSigner changes each signature after it was made.
type editedSigner struct {
	ssh.Signer
	edit func(*ssh.Signature)
}

func (e editedSigner) Sign(r io.Reader, data []byte) (*ssh.Signature, error) {
	signature, err := e.Signer.Sign(r, data)
	if err == nil {
		e.edit(signature)
	}
	return signature, err
}

func TestPasskeySignatureWithWrongKeyOriginOrFlagsIsRefused(t *testing.T) {
	type passkey = signtest.Passkey
	with := func(change func(*passkey)) ssh.Signer {
		k := phone
		change(&k)
		return k
	}
	const credentialData, extensions = 0x40, 0x80
	for name, c := range map[string]struct {
		signer ssh.Signer
		want   string
	}{
		"by another passkey": {otherPublicKey{phone, signtest.NewPasskey("carol", phone.Origin).PublicKey()},
			"does not verify"},
		"under a security key": {otherPublicKey{phone, signtest.SecurityECDSA("bob").PublicKey()}, "expected a key"},
		"not touched":          {with(func(k *passkey) { k.Flags = signtest.Verification }), "did not verify its user"},
		"from a registration":  {with(func(k *passkey) { k.Flags |= credentialData }), "flags do not match"},
		"without the extensions that it announces": {with(func(k *passkey) { k.Flags |= extensions }),
			"flags do not match"},
		"with extensions that it does not announce": {editedSigner{phone, func(s *ssh.Signature) {
			s.Rest = append(s.Rest[:len(s.Rest)-1], 1, 'x')
		}}, "flags do not match"},
		"on an origin with a user": {with(func(k *passkey) { k.Origin += "@x.example" }), "not an https origin"},
		"below another site":       {with(func(k *passkey) { k.After = `,"topOrigin":"https://x.example"}` }), "a frame"},
		"with junk after its data": {editedSigner{phone, func(s *ssh.Signature) { s.Rest = append(s.Rest, 0) }}, "ssh:"},
		"with junk after r and s":  {editedSigner{phone, func(s *ssh.Signature) { s.Blob = append(s.Blob, 0) }}, "ssh:"},
	} {
		blob := signWithEdits(t, []byte("yes"), "decision@pim-ssh", "sha512", c.signer)
		p := statement.Proof{Payload: []byte("yes"), Signatures: [][]byte{blob}}
		if _, err := statement.OpenPayload(statement.KindDecision, p); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestNonCanonicalPasskeyEncodingIsRefused(t *testing.T) {
	kind, data, _ := strings.Cut(string(phone.Key()), " ")
	for _, text := range []string{kind + " " + data + "\n", kind + " AAAA", "ssh-ed25519 " + data} {
		if _, err := statement.ParsePasskey(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
	if statement.Key("ssh-ed25519 " + data).IsPasskey() {
		t.Error("a key of another type is a passkey")
	}
}

func FuzzPasskeySignature(f *testing.F) {
	f.Add(tap(f, phone, "yes"))
	f.Add(tap(f, phone, "no"))
	f.Fuzz(func(t *testing.T, signature []byte) {
		signers, err := statement.OpenPayload(statement.KindDecision, statement.Proof{Payload: []byte("yes"), Signatures: [][]byte{signature}})
		if err == nil && (signers[0].Key != phone.Key() || signers[0].Origin != phone.Origin) {
			t.Errorf("nobody signed this: %+v", signers)
		}
	})
}
