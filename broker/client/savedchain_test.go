package client

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// wantSaved opens a client and checks that it has the deployment's newest revision. It returns the number of signatures
// that opening verified.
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

func TestPolicyRevisionsSavedByOlderReleaseAreLoaded(t *testing.T) {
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

func TestTruncatedSignedPolicyFileIsRestored(t *testing.T) {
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
