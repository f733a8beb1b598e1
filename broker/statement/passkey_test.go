package statement_test

import (
	"testing"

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
	android.Origin, android.After = `https:\/\/approve.example`, `,"androidPackageName":"com.android.chrome"}`
	for _, browser := range []signtest.Passkey{phone, android} {
		signature := tap(t, browser, "yes")
		verifyWithSSHKeygen(t, statement.KindDecision, []byte("yes"), signature, phone.Key())
		for payload, want := range map[string]bool{"yes": true, "no": false} {
			signers, err := statement.OpenPayload(statement.KindDecision, statement.Proof{Payload: []byte(payload), Signatures: [][]byte{signature}})
			if (err == nil) != want || want && signers[0].Origin != phone.Origin {
				t.Errorf("%s on %s: %+v, %v", payload, browser.Origin, signers, err)
			}
		}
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
