package backup

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"testing"

	"filippo.io/age"

	"pim-ssh/broker/statement/signtest"
)

const canary = "INC-42 replica lag on the customers' ledger"

func newKey(t *testing.T) *age.X25519Identity {
	t.Helper()
	key, err := signtest.NewAgeIdentity()
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// leaves returns leaves of different sizes, including an empty one. The last cannot be compressed, so that
// they fill more than one of age's chunks.
func leaves() [][]byte {
	all := [][]byte{[]byte(canary), {}}
	for i := range 200 {
		all = append(all, bytes.Repeat([]byte(fmt.Sprintf("%s %d;", canary, i)), i))
	}
	noise := make([]byte, 200<<10)
	mathrand.NewChaCha8([32]byte{}).Read(noise)
	return append(all, noise)
}

func sealed(t *testing.T, kind Kind, to ...age.Recipient) []byte {
	t.Helper()
	var out bytes.Buffer
	w, err := NewWriter(&out, kind, Head{Signed: []byte("head " + canary)}, to...)
	if err != nil {
		t.Fatal(err)
	}
	for _, leaf := range leaves() {
		if err := w.Add(leaf); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func read(data []byte, kind Kind, keys ...age.Identity) (string, [][]byte, error) {
	head, all, err := Open(bytes.NewReader(data), kind, keys...)
	if err != nil {
		return "", nil, err
	}
	var found [][]byte
	for leaf, err := range all {
		if err != nil {
			return string(head.Signed), found, err
		}
		found = append(found, leaf)
	}
	return string(head.Signed), found, nil
}

func TestBackupRoundTripsWithEachRecipientKey(t *testing.T) {
	one := newKey(t)
	other := newKey(t)
	data := sealed(t, BackupKind, one.Recipient(), other.Recipient())
	for _, key := range []age.Identity{one, other} {
		head, found, err := read(data, BackupKind, key)
		if err != nil || head != "head "+canary || !slices.EqualFunc(found, leaves(), bytes.Equal) {
			t.Errorf("%q, %d entries, %v", head, len(found), err)
		}
	}
}

// TestBackupIsUnreadableWithoutItsKey searches the file for a known text, and tries another key.
func TestBackupIsUnreadableWithoutItsKey(t *testing.T) {
	data := sealed(t, BackupKind, newKey(t).Recipient())
	for _, word := range []string{canary, "INC-42", "ledger", "head", "pim-ssh"} {
		if bytes.Contains(data, []byte(word)) {
			t.Errorf("%q can be read", word)
		}
	}
	if _, _, err := read(data, BackupKind, newKey(t)); !errors.Is(err, ErrKey) {
		t.Errorf("another key: %v", err)
	}
	if _, err := NewWriter(&bytes.Buffer{}, BackupKind, Head{}); err == nil {
		t.Error("a file was begun that everybody could read")
	}
}

// TestTruncatedBackupIsRefused cuts the file at 300 random places, and between age's chunks.
func TestTruncatedBackupIsRefused(t *testing.T) {
	key := newKey(t)
	data := sealed(t, BackupKind, key.Recipient())
	random := mathrand.New(mathrand.NewPCG(4, 1))
	cuts := []int{0, 1, len(data) - 1, len(data) - 16, len(data) - 17}
	for range 300 {
		cuts = append(cuts, random.IntN(len(data)))
	}
	for _, at := range cuts {
		if _, found, err := read(data[:at], BackupKind, key); err == nil || !errors.Is(err, ErrDamaged) {
			t.Errorf("cut at %d of %d: %d entries, %v", at, len(data), len(found), err)
		}
	}
	if _, found, err := read(append(slices.Clone(data), 'x'), BackupKind, key); err == nil {
		t.Errorf("a byte behind the end: %d entries", len(found))
	}
}

// TestBackupWithFlippedByteIsRefused changes one of 500 random bytes at a time.
func TestBackupWithFlippedByteIsRefused(t *testing.T) {
	key := newKey(t)
	data := sealed(t, BackupKind, key.Recipient())
	random := mathrand.New(mathrand.NewPCG(4, 2))
	for i := range 500 {
		at := random.IntN(len(data))
		by := byte(1 + random.IntN(255))
		if i < 200 {
			at = i // age's own header
		}
		data[at] ^= by
		if _, found, err := read(data, BackupKind, key); err == nil {
			t.Errorf("byte %d: %d entries and no error", at, len(found))
		}
		data[at] ^= by
	}
}

func TestNonBackupFileIsRefusedAsBackup(t *testing.T) {
	key := newKey(t)
	if _, _, err := read(sealed(t, RestoreKind, key.Recipient()), BackupKind, key); !errors.Is(err, ErrForeign) {
		t.Errorf("a restore file as a backup: %v", err)
	}
	var plain bytes.Buffer
	w, err := age.Encrypt(&plain, key.Recipient())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write([]byte("somebody's photographs\n")); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if _, _, err := read(plain.Bytes(), BackupKind, key); !errors.Is(err, ErrForeign) {
		t.Errorf("another file of age's: %v", err)
	}
	if _, _, err := read([]byte("PK\x03\x04 nothing of age's"), BackupKind, key); !errors.Is(err, ErrDamaged) {
		t.Errorf("something else: %v", err)
	}
}

// TestDecryptedBackupHasDocumentedByteLayout writes the decrypted content by hand: a backup must be readable without
// this program.
func TestDecryptedBackupHasDocumentedByteLayout(t *testing.T) {
	key := newKey(t)
	opened, err := age.Decrypt(bytes.NewReader(sealed(t, BackupKind, key.Recipient())), key)
	if err != nil {
		t.Fatal(err)
	}
	buffered := bufio.NewReader(opened)
	if line, err := buffered.ReadString('\n'); err != nil || line != "pim-ssh/backup/2\n" {
		t.Fatalf("it begins with %q: %v", line, err)
	}
	inflated, err := gzip.NewReader(buffered)
	if err != nil {
		t.Fatal(err)
	}
	var inside bytes.Buffer
	if _, err := inside.ReadFrom(inflated); err != nil {
		t.Fatal(err)
	}
	var want []byte
	for _, part := range append([][]byte{[]byte("head " + canary), make([]byte, 40), nil}, leaves()...) {
		want = append(want, byte(len(part)>>24), byte(len(part)>>16), byte(len(part)>>8), byte(len(part)))
		want = append(want, part...)
	}
	if !bytes.Equal(inside.Bytes(), want) {
		t.Error("the inside is laid out in another way")
	}
}
