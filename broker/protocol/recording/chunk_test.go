package recording

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/google/go-cmp/cmp"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

var (
	host   = must(ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))))
	frank  = must(signtest.NewAgeIdentity())
	header = Header{Host: "db1", Session: "s-1", Service: "sshd", Account: "root", Began: 1, Until: 2, Number: 1,
		Recording: statement.RecordingID(strings.Repeat("a", 26))}
	events = []Event{NewEvent(0, Begin{Command: "cat \xff"}), {KindOutput, time.Second, []byte("a secret\xff")}}
)

func sealed() Piece {
	return must(Seal(header, events[1].Append(events[0].Append(nil)), []policy.Recipient{policy.Recipient(frank.Recipient().String())}, host))
}

func TestOnlyRecipientCanDecryptRecordingChunk(t *testing.T) {
	data := must(sealed().Encode())
	p := must(ParsePiece(data))
	if _, key, err := p.Verify(); err != nil || key != must(statement.KeyOf(host.PublicKey())) {
		t.Errorf("signed by %s: %v", key, err)
	}
	if diff := cmp.Diff(events, must(p.Events(frank))); diff != "" {
		t.Error(diff)
	}
	_, err := p.Events(must(signtest.NewAgeIdentity()))
	if _, isOthers := errors.AsType[*age.NoIdentityMatchError](err); !isOthers || bytes.Contains(p.Sealed, []byte("secret")) {
		t.Errorf("another key: %v", err)
	}
}

func TestAlteredRecordingChunkFailsVerification(t *testing.T) {
	swapped := sealed()
	renamed := sealed()
	swapped.Sealed = sealed().Sealed
	if _, _, err := swapped.Verify(); !errors.Is(err, ErrAltered) {
		t.Errorf("other sealed bytes: %v", err)
	}
	renamed.Proof.Payload = bytes.Replace(renamed.Proof.Payload, []byte("db1"), []byte("db2"), 1)
	if _, _, err := renamed.Verify(); err == nil {
		t.Error("another header verifies")
	}
}

func TestLargestRecordingChunkFitsSizeLimit(t *testing.T) {
	var recipients []policy.Recipient
	for range policy.MaxRecipients {
		recipients = append(recipients, policy.Recipient(frank.Recipient().String()))
	}
	p := must(ParsePiece(must(must(Seal(header, make([]byte, MaxEvents), recipients, host)).Encode())))
	if _, _, err := p.Verify(); err != nil {
		t.Error(err)
	}
}

func FuzzPiece(f *testing.F) {
	f.Add(must(sealed().Encode()))
	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := ParsePiece(data)
		if err != nil {
			return
		}
		if h, _, err := p.Verify(); err == nil && h.Host != header.Host {
			t.Errorf("a header verifies that nobody signed: %+v", h)
		}
	})
}

func FuzzReadEvent(f *testing.F) {
	f.Add(events[0].Append(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		if e, err := ReadEvent(bytes.NewReader(data)); err == nil && !bytes.HasPrefix(data, e.Append(nil)) {
			t.Errorf("%q was read as %+v", data, e)
		}
	})
}
