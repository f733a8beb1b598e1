//go:build slow

package client

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"pim-ssh/broker/brokertest"
)

func TestLongPolicyHistoryFromOlderReleaseIsNotReportedDamaged(t *testing.T) {
	d := brokertest.New(t, nil)
	d.GrowHistory()
	upgradedAt := d.Chain.Ref()
	file, err := FormatChainFile(d.Chain.Proofs())
	if err != nil {
		t.Fatal(err)
	}
	d.AdoptPolicy(d.SignPolicy(d.NextPolicy(nil), "dave"))
	next := d.Chain.Packed(upgradedAt.Revision)

	check := func(t *testing.T, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	upgraded := func(t *testing.T) string {
		dir := t.TempDir()
		check(t, os.WriteFile(filepath.Join(dir, chainFile), file, 0o600))
		return dir
	}
	open := func(t *testing.T, dir string) *Client {
		t.Helper()
		c, err := Open(Config{Dir: dir})
		check(t, err)
		if c.Chain().Ref() != upgradedAt {
			t.Fatalf("the client is at revision %d", c.Chain().Ref().Revision)
		}
		return c
	}

	t.Run("the home has room only for small files", func(t *testing.T) {
		dir := upgraded(t)
		for _, name := range verifiedFiles {
			check(t, os.Mkdir(filepath.Join(dir, name), 0o700))
		}
		if open(t, dir).Adopt(next) == nil {
			t.Fatal("the revision was saved")
		}
		open(t, dir)
	})
	t.Run("0.5.0 ran with a full home", func(t *testing.T) {
		dir := upgraded(t)
		check(t, os.WriteFile(filepath.Join(dir, outdatedFile), nil, 0o600))
		open(t, dir)
	})
	t.Run("both copies are lost before the next revision", func(t *testing.T) {
		dir := upgraded(t)
		open(t, dir)
		for _, name := range verifiedFiles {
			check(t, os.Remove(filepath.Join(dir, name)))
		}
		open(t, dir)
	})
	t.Run("another command saves a revision meanwhile", func(t *testing.T) {
		dir := upgraded(t)
		path := filepath.Join(dir, verifiedFiles[1])
		check(t, syscall.Mkfifo(path, 0o600)) // pauses the slower command
		slower := make(chan error, 1)
		go func() {
			_, err := Open(Config{Dir: dir})
			slower <- err
		}()
		pipe, err := os.OpenFile(path, os.O_WRONLY, 0)
		check(t, err)
		check(t, os.Remove(path))
		check(t, open(t, dir).Adopt(next))
		check(t, pipe.Close())
		check(t, <-slower)
		wantSaved(t, d, Config{Dir: dir})
	})
}

func TestOneDamagedFileNeverRollsBackLongPolicyHistory(t *testing.T) {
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

func TestClientFailsRatherThanRollsBackIfLongPolicyHistoryIsLost(t *testing.T) {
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
