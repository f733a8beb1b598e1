package main

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/certs/signer"
	"pim-ssh/cmd/internal/program"
)

// initCommand creates any missing keys and prints this broker's lines for policy.yaml. It is safe to repeat.
func initCommand(flags *flag.FlagSet) program.Action {
	name := flags.String("name", "", "this broker's `NAME` in the policy")
	address := flags.String("address", "", "the `HOST:PORT` at which users, hosts and other brokers reach this broker")
	dir := dirFlag(flags)
	var caType statement.KeyType
	flags.Var(&caType, "ca-type", "the `TYPE` of a new CA key: ed25519 (the default) or ecdsa")
	return func(_ context.Context, _ []string) error {
		if *name == "" {
			return program.Usagef("init requires --name NAME")
		}
		if *address == "" {
			return program.Usagef("init requires --address HOST:PORT")
		}
		c, err := keyPlaces(*dir, configFile)
		if err != nil {
			return err
		}
		return initialise(stdout, c, *name, *address, caType)
	}
}

func initialise(out io.Writer, c config, called, address string, caType statement.KeyType) error {
	name, err := statement.ParseBrokerName(called)
	if err := errors.Join(err, checkAddress(address)); err != nil {
		return err
	}
	listed, err := prepareKeys(c, name, caType)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "brokers:\n  %s: {address: %q, identity: %q, ca: %q, log: %q}\n", name, address,
		string(listed.Identity), string(listed.CA), string(listed.Log))
	return nil
}

// checkAddress refuses an address that the policy cannot list, or that names no machine, such as 0.0.0.0.
func checkAddress(address string) error {
	host, _, _ := net.SplitHostPort(address)
	if !policy.Dialable(address) || net.ParseIP(host).IsUnspecified() {
		return fmt.Errorf("invalid address %.80q: expected HOST:PORT at which other machines reach this broker, in lower case, "+
			"such as b1.corp.example:7443, 192.0.2.7:7443 or [2001:db8::7]:7443", address)
	}
	return nil
}

// prepareKeys creates the keys that are missing, and returns those that the broker will use. Without a caType an existing
// CA key may be of any type, and a new one is Ed25519.
func prepareKeys(c config, name statement.BrokerName, caType statement.KeyType) (policy.Broker, error) {
	if _, err := makeKeys(c.Dir, name, cmp.Or(caType, statement.Ed25519)); err != nil {
		return policy.Broker{}, err
	}
	listed, err := readPublicKeys(c)
	if err == nil && caType != "" && listed.CA.Type() != caType.Algorithm() {
		err = fmt.Errorf("the CA key %s already exists and has the type %s; to replace it, move it away and run "+
			"this command again; keep the old key, because hosts refuse this broker's certificates until the policy "+
			"lists the new one", c.CA,
			listed.CA.Type())
	}
	return listed, err
}

// readPublicKeys returns the public halves of the broker's three keys, from the places that its settings name.
func readPublicKeys(c config) (listed policy.Broker, err error) {
	if listed.Identity, err = openPublic(filepath.Join(c.Dir, identityFile)); err != nil {
		return listed, err
	}
	if listed.CA, err = openPublic(c.CA); err != nil {
		return listed, err
	}
	listed.Log, err = openPublic(c.Log)
	return listed, err
}

// makeKeys creates the name file and the identity, CA and log keys if they are missing, and returns the public keys.
func makeKeys(dir string, name statement.BrokerName, caType statement.KeyType) (listed policy.Broker, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return listed, err
	}
	switch known, err := readName(dir); {
	case err == nil && known != name:
		return listed, fmt.Errorf("%s already belongs to broker %s", dir, known)
	case err != nil:
		if err := os.WriteFile(filepath.Join(dir, nameFile), []byte(name+"\n"), 0o600); err != nil {
			return listed, err
		}
	}

	for file, key := range map[string]*statement.Key{identityFile: &listed.Identity, logFile: &listed.Log} {
		if *key, err = makeKey(statement.Ed25519, filepath.Join(dir, file), string(name)+" "+file); err != nil {
			return listed, err
		}
	}
	listed.CA, err = makeKey(caType, filepath.Join(dir, caFile), string(name)+" "+caFile)
	return listed, err
}

func makeKey(keyType statement.KeyType, path, comment string) (statement.Key, error) {
	if filecheck.IsMissing(path) {
		return signer.Generate(rand.Reader, keyType, path, comment)
	}
	return openPublic(path)
}

// readIdentity reads an ed25519 private key that nobody but its owner can read.
func readIdentity(path string) (ed25519.PrivateKey, statement.Key, error) {
	public, err := openPublic(path)
	if err != nil {
		return nil, "", err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, "", err
	}

	raw, err := ssh.ParseRawPrivateKey(text)
	if err != nil {
		return nil, "", fmt.Errorf("%s: %w", path, err)
	}
	private, isEd25519 := raw.(*ed25519.PrivateKey)
	if !isEd25519 {
		return nil, "", fmt.Errorf("%s: a broker's identity key must be an ed25519 key", path)
	}
	return *private, public, nil
}
