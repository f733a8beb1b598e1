package logtree

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/mod/sumdb/note"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

var (
	here    = statement.HashOf([]byte("deployment"))
	brokers = map[statement.BrokerName]statement.Key{"b1": logKey("b1 log"), "b2": logKey("b2 log")}
	head    = Checkpoint{Deployment: here, LogHead: statement.LogHead{Size: 42, Root: statement.HashOf([]byte("root"))},
		State: statement.HashOf([]byte("state"))}
)

func signed(t testing.TB, c Checkpoint, key ssh.Signer) []byte {
	t.Helper()
	text, err := Sign(c, key)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestCheckpointMatchesItsGoldenFile(t *testing.T) {
	text := signed(t, head, signtest.Ed25519("b1 log"))
	golden, err := os.ReadFile("testdata/checkpoint")
	if err != nil || string(golden) != string(text) {
		t.Errorf("got %q, want %q (%v)", text, golden, err)
	}
	opened, err := Open(text, here, brokers)
	if err != nil || opened.Checkpoint != head || opened.Broker != "b1" || string(opened.Text) != string(text) {
		t.Errorf("%+v %v", opened, err)
	}
	if opened, err := Open(signed(t, head, signtest.Ed25519("b2 log")), here, brokers); err != nil ||
		opened.Broker != "b2" {
		t.Errorf("%+v %v", opened, err)
	}
}

func TestEachChangedByteOfACheckpointIsRefused(t *testing.T) {
	text := signed(t, head, signtest.Ed25519("b1 log"))
	for at := range text {
		for bit := range 8 {
			changed := []byte(string(text))
			changed[at] ^= 1 << bit
			if opened, err := Open(changed, here, brokers); err == nil {
				t.Errorf("byte %d, bit %d: taken for %+v", at, bit, opened.Checkpoint)
			}
		}
	}
}

func TestThirdPartySignaturesOnACheckpointAreIgnored(t *testing.T) {
	own := string(signed(t, head, signtest.Ed25519("b1 log")))
	witnessed := own + "— witness.example " + strings.Repeat("QUJD", 25) + "\n"
	if opened, err := Open([]byte(witnessed), here, brokers); err != nil || string(opened.Text) != own {
		t.Errorf("%v\n%s", err, opened.Text)
	}
}

func TestCheckpointsWithoutAValidSignatureAreRefused(t *testing.T) {
	elsewhere := head
	elsewhere.Deployment = statement.HashOf([]byte("elsewhere"))
	good := string(signed(t, head, signtest.Ed25519("b1 log")))
	twice, err := note.Sign(&note.Note{Text: headText}, noteSignerFor(t, "b1 log"), noteSignerFor(t, "b2 log"))
	if err != nil {
		t.Fatal(err)
	}
	for what, text := range map[string]string{
		"nothing": "", "no signature": headText + "\n",
		"a key that no broker has": string(signed(t, head, signtest.Ed25519("mallory"))),
		"another deployment's":     string(signed(t, elsewhere, signtest.Ed25519("b1 log"))),
		"two signatures":           string(twice),
		"trailing data":            good + "\n", "signed twice by one": good + good[strings.Index(good, "\n—")+1:],
		"a size with a plus":  signNote(t, strings.Replace(headText, "42", "+42", 1)),
		"a size with a zero":  signNote(t, strings.Replace(headText, "42", "042", 1)),
		"a line more":         signNote(t, headText+"more\n"),
		"a state in capitals": signNote(t, strings.ToUpper(headText)),
		"an absurd size":      signNote(t, strings.Replace(headText, "42", "1099511627777", 1)), "too long": good +
			strings.Repeat("x", MaxCheckpoint),
	} {
		if opened, err := Open([]byte(text), here, brokers); err == nil {
			t.Errorf("%s: taken for %+v", what, opened.Checkpoint)
		}
	}
	if _, err := Open([]byte(good), here, nil); err == nil {
		t.Error("opened with no key at all")
	}
	if _, err := Sign(head, signtest.ECDSA("log")); err == nil {
		t.Error("signed with a key of another type")
	}
}

func noteSignerFor(t *testing.T, name string) note.Signer {
	t.Helper()
	known, err := verifier(origin(here), logKey(name))
	if err != nil {
		t.Fatal(err)
	}
	return noteSigner{known, signtest.Ed25519(name)}
}

// signNote signs any text as b1.
func signNote(t *testing.T, text string) string {
	t.Helper()
	all, err := note.Sign(&note.Note{Text: text}, noteSignerFor(t, "b1 log"))
	if err != nil {
		t.Fatal(err)
	}
	return string(all)
}

func FuzzOpen(f *testing.F) {
	f.Add(signed(f, head, signtest.Ed25519("b1 log")))
	f.Add([]byte(headText))
	f.Fuzz(func(t *testing.T, text []byte) {
		opened, err := Open(text, here, brokers)
		if err == nil && string(signed(t, opened.Checkpoint,
			signtest.Ed25519(string(opened.Broker)+" log"))) != string(text) {
			t.Errorf("%q has another spelling", text)
		}
	})
}

var headText = head.text(origin(here))

func logKey(name string) statement.Key { return signtest.Public(signtest.Ed25519(name)) }
