package main

import (
	"bytes"
	"fmt"
	"path/filepath"
	"regexp"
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
	listed, err := prepareKeys(config{Dir: dir}.withDefaults(), "b1", keyTypes{})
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
	if err := initialise(&said, c, "b1", "b1:7443", keyTypes{}); err != nil ||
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

func printedByInit(c config, types keyTypes) (string, error) {
	var said bytes.Buffer
	err := initialise(&said, c, "b1", "b1:7443", types)
	return said.String(), err
}

func TestInitCreatesKeysThatThePolicyVersionAccepts(t *testing.T) {
	for types, want := range map[keyTypes]string{
		{}:                               `identity: "ssh-mldsa-44 .* ca: "ecdsa-sha2-nistp384 .* log: "ssh-mldsa-44 .* seal: "age1pq1`,
		{ca: statement.Ed25519}:          `identity: "ssh-mldsa-44 .* ca: "ssh-ed25519 .* log: "ssh-mldsa-44 .* seal: "age1pq1`,
		{version: 8}:                     `identity: "ssh-ed25519 .* ca: "ssh-ed25519 .* log: "ssh-ed25519 [^ ]*"}`,
		{version: 8, ca: statement.P384}: `identity: "ssh-ed25519 .* ca: "ecdsa-sha2-nistp256 .* log: "ssh-ed25519 [^ ]*"}`,
	} {
		c := config{Dir: t.TempDir()}.withDefaults()
		first, err := printedByInit(c, types)
		if err != nil || !regexp.MustCompile(want).MatchString(first) {
			t.Fatalf("%+v: init prints %s, %v", types, first, err)
		}
		for _, types := range []keyTypes{types, {}} {
			if again, err := printedByInit(c, types); again != first {
				t.Errorf("%+v: a second run prints %s, %v", types, again, err)
			}
		}
	}
}

func TestInitReplacesUnusedKeysOnlyIfTheyAreTooNewForThePolicy(t *testing.T) {
	c := config{Dir: t.TempDir()}.withDefaults()
	if _, err := printedByInit(c, keyTypes{}); err != nil {
		t.Fatal(err)
	}
	if said, err := printedByInit(c, keyTypes{ca: statement.Ed25519}); said != "" || err == nil || !strings.Contains(err.Error(), "move it away") {
		t.Errorf("with another type of CA, init prints %s, %v", said, err)
	}
	if said, err := printedByInit(c, keyTypes{version: 8}); strings.Count(said, "ssh-ed25519") != 3 {
		t.Errorf("for version 8, init prints %s, %v", said, err)
	}
	if _, err := readIdentity(filepath.Join(c.Dir, identityFile+".unused")); err != nil {
		t.Errorf("the first identity was not kept: %v", err)
	}
}
