package keys

import (
	"os"
	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"testing"
)

func TestGrantKeyIsSavedWithMode0600AndCanBeRemoved(t *testing.T) {
	dir := t.TempDir()
	grants := Grants{Dir: func() (string, error) { return dir, nil }}
	stem := broker.StemOf([32]byte{1})
	private, _ := brokertest.PrivateKey(t)
	if err := grants.SaveKey(stem, private); err != nil {
		t.Fatal(err)
	}
	path, _ := grants.KeyPath(stem)
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("%v, %v", info, err)
	}
	again, err := grants.SavedKey(stem)
	if err != nil || !private.Equal(again) {
		t.Fatalf("the kept key is another: %v", err)
	}
	if err := grants.Remove(stem); err != nil {
		t.Fatal(err)
	}
	if again, err := grants.SavedKey(stem); again != nil || err != nil {
		t.Errorf("dropped, and there is %v, %v", again, err)
	}
}
