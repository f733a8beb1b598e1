package client

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// wantSaved opens a client and expects the deployment's newest revision. It returns how many signatures that verified.
func wantSaved(t *testing.T, d *brokertest.Deployment, config Config) int {
	t.Helper()
	before := statement.Verifications()
	c, err := Open(config)
	if err != nil {
		t.Fatal(err)
	}
	if c.Chain().Ref() != d.Chain.Ref() {
		t.Fatalf("the client is at revision %d of %d", c.Chain().Ref().Revision, d.Chain.Ref().Revision)
	}
	return int(statement.Verifications() - before)
}

func TestDamageToOneFileNeverTakesALongHistoryBack(t *testing.T) {
	d := brokertest.New(t, nil)
	config := Config{Dir: t.TempDir()}
	c := joinWith(t, d, config)
	d.GrowHistory()
	if err := errors.Join(c.Pin(), c.Adopt(d.Chain.Packed(1))); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{verifiedFiles[0], verifiedFiles[1], verifiedFiles[0], chainFile} {
		if err := os.Truncate(filepath.Join(config.Dir, name), 1000); err != nil {
			t.Fatal(err)
		}
		if count := wantSaved(t, d, config); count != 0 {
			t.Errorf("with %s damaged, %d signatures were verified again", name, count)
		}
	}
}

func TestRevisionsThatAnOlderReleaseSavedCount(t *testing.T) {
	d := brokertest.New(t, nil)
	config := Config{Dir: t.TempDir()}
	for range 2 { // first without verified files, then with outdated ones
		d.AdoptPolicy(d.SignPolicy(d.NextPolicy(nil), "dave"))
		data, err := FormatChainFile(d.Chain.Proofs())
		if err := errors.Join(err, os.WriteFile(filepath.Join(config.Dir, chainFile), data, 0o600)); err != nil {
			t.Fatal(err)
		}
		if wantSaved(t, d, config) == 0 {
			t.Error("the new revision was not verified")
		}
		joinWith(t, brokertest.New(t, nil), Config{Dir: t.TempDir()}) // so that this process forgets the history
		if count := wantSaved(t, d, config); count != 0 {
			t.Errorf("the next command verified %d signatures", count)
		}
	}
}

func TestACutChainFileIsRestored(t *testing.T) {
	d := brokertest.New(t, nil)
	first, err := FormatChainFile(d.Chain.Proofs())
	d.AdoptPolicy(d.SignPolicy(d.NextPolicy(nil), "dave"))
	config := Config{Dir: t.TempDir()}
	path := filepath.Join(config.Dir, chainFile)
	if err := errors.Join(err, joinWith(t, d, config).Pin(), os.WriteFile(path, first, 0o600)); err != nil {
		t.Fatal(err)
	}
	wantSaved(t, d, config)
	data, _ := os.ReadFile(path)
	if chain, err := ReadChain(data); err != nil || chain.Ref() != d.Chain.Ref() {
		t.Errorf("the file ends at revision %d: %v", chain.Ref().Revision, err)
	}
}

func TestALostLongHistoryIsNotReplacedByItsStart(t *testing.T) {
	d := brokertest.New(t, nil)
	config := Config{Dir: t.TempDir()}
	c := joinWith(t, d, config)
	d.GrowHistory()
	remove := func(name string) error { return os.Remove(filepath.Join(config.Dir, name)) }
	if err := errors.Join(c.Pin(), c.Adopt(d.Chain.Packed(1)), remove(verifiedFiles[0]), remove(verifiedFiles[1])); err != nil {
		t.Fatal(err)
	}
	if c, err := Open(config); err == nil {
		t.Errorf("it goes back to revision %d", c.Chain().Ref().Revision)
	}
	if err := errors.Join(remove(chainFile), joinWith(t, d, config).Pin()); err != nil {
		t.Fatal(err)
	}
	wantSaved(t, d, config)
}
