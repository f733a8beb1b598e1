package statement_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/hiddeco/sshsig"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

var phone = signtest.NewPasskey("bob", "https://approve.example")

func tap(t testing.TB, payload string) []byte {
	p, err := statement.SignPayload(statement.KindDecision, []byte(payload), phone)
	if err != nil {
		t.Fatal(err)
	}
	return p.Signatures[0]
}

func TestSSHKeygenVerifiesAPasskeysSignature(t *testing.T) {
	signature, err := sshsig.ParseSignature(tap(t, "yes"))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, content := range map[string][]byte{"signers": []byte("bob " + phone.Key() + "\n"), "sig": sshsig.Armor(signature)} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for payload, want := range map[string]bool{"yes": true, "no": false} {
		cmd := exec.Command("ssh-keygen", "-Y", "verify", "-f", "signers", "-I", "bob", "-n", "decision@pim-ssh", "-s", "sig")
		cmd.Dir, cmd.Stdin = dir, bytes.NewReader([]byte(payload))
		out, theirs := cmd.CombinedOutput()
		_, ours := statement.OpenPayload(statement.KindDecision, statement.Proof{Payload: []byte(payload), Signatures: [][]byte{signature.Marshal()}})
		if (theirs == nil) != want || (ours == nil) != want {
			t.Errorf("%s: ssh-keygen says %s, we say %v", payload, out, ours)
		}
	}
}

func FuzzPasskeySignature(f *testing.F) {
	f.Add(tap(f, "yes"))
	f.Add(tap(f, "no"))
	f.Fuzz(func(t *testing.T, signature []byte) {
		signers, err := statement.OpenPayload(statement.KindDecision, statement.Proof{Payload: []byte("yes"), Signatures: [][]byte{signature}})
		if err == nil && (signers[0].Key != phone.Key() || signers[0].Origin != phone.Origin) {
			t.Errorf("nobody signed this: %+v", signers)
		}
	})
}
