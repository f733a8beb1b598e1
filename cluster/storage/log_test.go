package storage

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// TestRaftLogHashChainDetectsReplacedEntry puts an intact entry of another log in the place of one.
func TestRaftLogHashChainDetectsReplacedEntry(t *testing.T) {
	store := CheckedLog{raft.NewInmemStore()}
	for i := uint64(1); i <= 3; i++ {
		if err := store.StoreLog(&raft.Log{Index: i, Term: 1, Data: []byte{byte(i)}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.Check(); err != nil {
		t.Fatal(err)
	}
	other := CheckedLog{raft.NewInmemStore()}
	if err := other.StoreLog(&raft.Log{Index: 2, Term: 1, Data: []byte("other")}); err != nil {
		t.Fatal(err)
	}
	var foreign raft.Log
	if err := other.LogStore.GetLog(2, &foreign); err != nil {
		t.Fatal(err)
	}
	if err := store.LogStore.StoreLog(&foreign); err != nil {
		t.Fatal(err)
	}
	if err := store.Check(); !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v, want ErrDamaged", err)
	}
}
