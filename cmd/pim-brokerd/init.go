package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/agekey"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/certs/signer"
	"pim-ssh/cluster/storage"
	"pim-ssh/cmd/internal/program"
)

// initCommand creates any missing keys and prints this broker's lines for policy.yaml. It is safe to repeat.
func initCommand(flags *flag.FlagSet) program.Action {
	name := flags.String("name", "", "this broker's `NAME` in the policy")
	address := flags.String("address", "", "the `HOST:PORT` at which users, hosts and other brokers reach this broker")
	dir := dirFlag(flags)
	var types keyTypes
	types.declare(flags)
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
		return initialise(stdout, c, *name, *address, types)
	}
}

func initialise(out io.Writer, c config, called, address string, types keyTypes) error {
	name, err := statement.ParseBrokerName(called)
	if err := errors.Join(err, checkAddress(address)); err != nil {
		return err
	}
	listed, err := prepareKeys(c, name, types)
	if err != nil {
		return err
	}
	listed.Address = address
	fmt.Fprintf(out, "brokers:\n  %s: %s\n", name, policyfile.BrokerEntry(listed, strconv.Quote))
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

// keyTypes holds the flags that decide the types of new keys. The zero value means the defaults.
type keyTypes struct {
	ca      statement.KeyType
	version int // of the policy that is to list the keys
}

func (t *keyTypes) declare(flags *flag.FlagSet) {
	flags.Var(&t.ca, "ca-type", "the `TYPE` of a new CA key: ecdsa (the default) or ed25519")
	flags.IntVar(&t.version, "policy-version", 0, "make keys for a deployment whose policy has the older version `N`")
}

// prepareKeys creates the name file and the keys that are missing, and returns the keys that the broker will use. An
// existing key may be of any type, unless a flag asks for another.
func prepareKeys(c config, name statement.BrokerName, types keyTypes) (listed policy.Broker, err error) {
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return listed, err
	}
	switch known, err := readName(c.Dir); {
	case err == nil && known != name:
		return listed, fmt.Errorf("%s already belongs to broker %s", c.Dir, known)
	case err != nil:
		if err := os.WriteFile(filepath.Join(c.Dir, nameFile), []byte(name+"\n"), 0o600); err != nil {
			return listed, err
		}
	}

	doc := policy.Document{V: cmp.Or(types.version, policy.Version)}
	caType := policy.KeyTypeIn(doc.V, types.ca)
	ownType := statement.Ed25519
	if doc.V >= policy.NewKeysVersion {
		ownType = statement.MLDSA44
	}
	for file, keyType := range map[string]statement.KeyType{identityFile: ownType, logFile: ownType, caFile: caType} {
		path := filepath.Join(c.Dir, file)
		key, err := makeKey(keyType, path, string(name)+" "+file)
		if err == nil && !doc.AcceptsTypeOf(key) {
			err = setAside(c.Dir, path)
			if err == nil {
				_, err = makeKey(keyType, path, string(name)+" "+file)
			}
		}
		if err != nil {
			return listed, err
		}
	}

	listed, err = readPublicKeys(c)
	// A P-256 CA counts as ecdsa, because that is what the flag made before release 0.8.0.
	if err == nil && types.ca != "" && !strings.Contains(listed.CA.Type(), types.ca.Flag()) {
		err = fmt.Errorf("the CA key %s already exists and has the type %s; to replace it, move it away and run "+
			"this command again; keep the old key, because hosts refuse this broker's certificates until the policy "+
			"lists the new one", c.CA, listed.CA.Type())
	}
	return listed, err
}

// setAside renames a key that is too new for the policy's version, unless the broker may be running with it.
func setAside(dir, path string) error {
	if _, err := storage.ReadID(dir); !errors.Is(err, storage.ErrEmpty) {
		return fmt.Errorf("%s is too new for that policy version; unless the policy lists it, move it away and run this command again", path)
	}
	return atomicfile.Rename(path, path+".unused")
}

// readPublicKeys returns the public halves of the broker's keys, from the places that its settings name.
func readPublicKeys(c config) (policy.Broker, error) {
	id, errIdentity := readIdentity(filepath.Join(c.Dir, identityFile))
	ca, errCA := openPublic(c.CA)
	log, errLog := openPublic(c.Log)
	return policy.Broker{Identity: id.public, CA: ca, Log: log, Seal: id.seal}, cmp.Or(errIdentity, errCA, errLog)
}

// makeKey creates a key file if it is missing, and returns the public key.
func makeKey(keyType statement.KeyType, path, comment string) (statement.Key, error) {
	if !filecheck.IsMissing(path) {
		return openPublic(path)
	}
	var trailer string
	if keyType == statement.MLDSA44 && filepath.Base(path) == identityFile {
		unseal, err := agekey.New()
		if err != nil {
			return "", err
		}
		trailer = unseal.String() + "\n"
	}
	return signer.Generate(rand.Reader, keyType, path, comment, trailer)
}
