package firstrun

import (
	"context"
	_ "embed"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/breakglasskit"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// recoveryKey returns the public half of the key at path, which it creates if an earlier run has not.
func recoveryKey(ctx context.Context, env *cli.Env, path string, keyType statement.KeyType) (statement.Key, error) {
	if !filecheck.IsMissing(path) {
		file, err := keys.OpenFile(ctx, env.Term, path)
		if err != nil {
			return "", err
		}
		return file.Key, nil
	}

	private, key, err := keyType.NewKey(env.Random)
	if err != nil {
		return "", err
	}
	const comment = "break-glass recovery"
	block, err := ssh.MarshalPrivateKey(private, comment)
	if err != nil {
		return "", fmt.Errorf("cannot encode the recovery key: %w", err)
	}

	// Add the recovery key to .gitignore, because users are expected to commit the policy.yaml next to it.
	if ignored := filepath.Join(filepath.Dir(path), ".gitignore"); filecheck.IsMissing(ignored) {
		if err := cli.WriteFile(ignored, []byte(breakglasskit.RecoveryKeyFile+"\n"), 0o644); err != nil {
			return "", err
		}
	}

	// Write the private key last, so that an interruption never leaves it next to the public half of an older key.
	if err := cli.WriteFile(path+".pub", fmt.Appendf(nil, "%s %s\n", key, comment), 0o644); err != nil {
		return "", err
	}
	defer keys.Protect(path)
	return key, atomicfile.Write(path, pem.EncodeToMemory(block), 0o600)
}

//go:embed recovery.txt
var recoveryNote string

// writeRecoveryNote writes, next to the recovery key, the instructions for using it from a new computer.
func writeRecoveryNote(c *cli.Connection, keyFile, brokerAddress string) error {
	values := strings.NewReplacer("@deployment@", c.Chain().Deployment().String()+"@"+brokerAddress, "@admin@", string(c.Person()))
	return cli.WriteFile(keyFile+".txt", []byte(values.Replace(recoveryNote)), 0o644)
}

// askForFolder asks where to put the recovery key and moves it there, unless nobody is at a terminal.
func (r *initRun) askForFolder(ctx context.Context) error {
	for !r.yes && r.MayAsk() {
		folder, err := r.Term.Ask(ctx, "folder for the recovery key (Enter leaves it here)")
		if err != nil || folder == "" {
			return err
		}
		if below, inHome := strings.CutPrefix(folder, "~/"); inHome {
			folder = filepath.Join(r.Getenv("HOME"), below)
		}

		moved := filepath.Join(folder, breakglasskit.RecoveryKeyFile)
		err = moveRecoveryKey(r.recoveryFile, moved)
		if err == nil {
			r.Term.Info("the recovery key is now %s", moved)
			return nil
		}
		r.Term.Warn("cannot move the recovery key to %s: %s", folder, err)
	}
	return nil
}

// moveRecoveryKey moves the key and its note, usually to another file system. It does not create the folder, because a
// missing one is probably a stick that is not mounted.
func moveRecoveryKey(from, to string) error {
	if filecheck.IsMissing(filepath.Dir(to)) {
		return errors.New("there is no such folder; is the stick mounted?")
	}
	if !filecheck.IsMissing(to) {
		return errors.New("choose a folder that has no " + breakglasskit.RecoveryKeyFile + " yet")
	}
	for _, suffix := range []string{".txt", ""} {
		data, err := os.ReadFile(from + suffix)
		if err != nil {
			return err
		}
		if err := atomicfile.Write(to+suffix, data, 0o600); err != nil {
			return err
		}
	}
	keys.Protect(to)
	return errors.Join(os.Remove(from), os.Remove(from+".txt"))
}
