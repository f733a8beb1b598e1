package main

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// TestCAKeyMayBeInAnSSHAgent: who bootstraps, joins, restores or prints lines for the policy goes by broker.yaml, as
// run does.
func TestCAKeyMayBeInAnSSHAgent(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "b1")
	ca := signtest.ECDSA("ca")
	listed, err := makeKeys(dir, "b1", statement.Ed25519)
	if err != nil {
		t.Fatal(err)
	}
	place := fmt.Sprintf("agent:%s#%s", signtest.Agent(t, ca), ssh.FingerprintSHA256(ca.PublicKey()))
	file := write(t, t.TempDir(), "broker.yaml", fmt.Sprintf("dir: %s\nca: %q\n", dir, place))
	c, err := keyPlaces(dir+"/", file)
	if err != nil {
		t.Fatal(err)
	}
	err = explainKeyError("b1", checkKeys(c, listed))
	if want := "the ca key in the policy does not match " + place + "; add the lines that pim-brokerd init prints"; err == nil ||
		!strings.Contains(err.Error(), want) {
		t.Errorf("with the policy of before: %v, want %q", err, want)
	}
	var said bytes.Buffer
	if err := initialise(&said, c, "b1", "b1:7443", ""); err != nil ||
		!strings.Contains(said.String(), string(signtest.Public(ca))) {
		t.Errorf("init prints %s, %v", said.String(), err)
	}
	listed.CA = signtest.Public(ca)
	if err := checkKeys(c, listed); err != nil {
		t.Error(err)
	}
	elsewhere, err := keyPlaces(t.TempDir(), file)
	if err != nil || elsewhere.CA == place {
		t.Errorf("a broker of another directory has %s, %v", elsewhere.CA, err)
	}
	c.CA = filepath.Join(dir, "gone")
	if err := explainKeyError("b1", checkKeys(c, listed)); err == nil || strings.Contains(err.Error(), "sign it again") {
		t.Errorf("without its file: %v", err)
	}
}

func TestInitCommandCreatesAnECDSAKeyForTheCAOnlyIfItHasNoKeyYet(t *testing.T) {
	c := config{Dir: t.TempDir()}.withDefaults()
	printed := func(caType statement.KeyType) (string, error) {
		var said bytes.Buffer
		err := initialise(&said, c, "b1", "b1:7443", caType)
		return said.String(), err
	}
	first, err := printed(statement.ECDSA)
	if err != nil || !strings.Contains(first, `ca: "ecdsa-sha2-nistp256 `) || strings.Count(first, `"ssh-ed25519 `) != 2 {
		t.Fatalf("init prints %s, %v", first, err)
	}
	if again, err := printed(""); again != first {
		t.Errorf("without the flag it prints %s, %v", again, err)
	}
	if said, err := printed(statement.Ed25519); said != "" || err == nil || !strings.Contains(err.Error(), "move it away") {
		t.Errorf("with another type it prints %s, %v", said, err)
	}
}
