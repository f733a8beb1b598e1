package clustertest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
)

// TestSimulatedTornWriteLeavesPreviousDatabaseState tears the same write in many ways: whatever reached the disk, the
// database opens as it was, and is whole. A torn image that a real crash could not leave would accuse the innocent.
func TestSimulatedTornWriteLeavesPreviousDatabaseState(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	had, has := twoStates(t, path)
	random := rand.New(rand.NewPCG(1, 1))
	different := 0
	for range 200 {
		torn := tornWrite(random, had, has)
		if !bytes.Equal(torn[:len(had)], had) {
			different++
		}
		if err := os.WriteFile(path, torn, 0o600); err != nil {
			t.Fatal(err)
		}
		if n := countKeys(t, path); n != 40 {
			t.Fatalf("%d keys, want the 40 of before", n)
		}
	}
	if different == 0 {
		t.Error("nothing was ever torn")
	}
}

// twoStates returns the contents of a bbolt file with 40 keys, and of the same file after one more transaction.
func twoStates(t *testing.T, path string) (had, has []byte) {
	t.Helper()
	for n := range 41 {
		had = has
		if n > 0 {
			had = mustRead(t, path)
		}
		db, err := bbolt.Open(path, 0o600, nil)
		if err != nil {
			t.Fatal(err)
		}
		err = db.Update(func(tx *bbolt.Tx) error {
			b, err := tx.CreateBucketIfNotExists([]byte("b"))
			if err != nil {
				return err
			}
			return b.Put(fmt.Appendf(nil, "%04d", n), bytes.Repeat([]byte{byte(n)}, 3000))
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return had, mustRead(t, path)
}

func mustRead(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// countKeys checks the consistency of the bbolt file at path, and returns the number of keys in it.
func countKeys(t *testing.T, path string) (n int) {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	err = db.View(func(tx *bbolt.Tx) error {
		for wrong := range tx.Check() {
			t.Error(wrong)
		}
		n = tx.Bucket([]byte("b")).Inspect().KeyN
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}
