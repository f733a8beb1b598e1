package breakglass

import (
	"bytes"
	"cmp"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/breakglasskit"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
	"pim-ssh/cmd/pim-ssh/term"
)

func keygenCommand(env *cli.Env) *cobra.Command {
	var security, bare bool
	var out string
	var keyType statement.KeyType
	cmd := &cobra.Command{
		Use:   "keygen NAME",
		Short: "create a custodian's key and a printable card",
		Long: "Writes the private key to the file NAME, the public key to NAME.pub, and a printable card to\n" +
			"NAME.html. The card shows the fingerprint and the line to add to policy.yaml, which it also has as\n" +
			"a QR code.\n\n" +
			"The command does not use the network; run it on an offline machine. It prompts twice for a\n" +
			"passphrase. With --security-key, the secret stays in the security key that is plugged in.",
		Example: "  pim-ssh breakglass keygen c1 --out /media/usb/c1\n  pim-ssh breakglass keygen c2 --security-key",
		Args:    cli.OneArg("NAME", "pim-ssh breakglass keygen c1"),
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := policy.ParseCustodianName(args[0])
			if err != nil {
				return cli.Usage("pim-ssh breakglass keygen c1", "%v", err)
			}
			file, err := keyPath(name, out)
			if err != nil {
				return err
			}

			files := []string{file, file + ".pub", file + ".html"}
			for _, path := range files {
				if _, err := os.Lstat(path); err == nil {
					return cli.Usage("a different directory or name", "%s already exists", path)
				}
			}

			var key statement.Key
			if security {
				key, err = makeSecurityKey(cmd.Context(), env, name, file, cmp.Or(keyType, statement.Ed25519))
			} else {
				key, err = makeKeyFile(cmd.Context(), env, name, file, cmp.Or(keyType, statement.P384), bare)
			}
			if err == nil {
				err = breakglasskit.WriteKeyCard(env, name, file, key)
			}
			if err != nil { // Remove partly written files, such as on a full USB stick. Otherwise a retry would find the name taken.
				for _, path := range files {
					os.Remove(path)
				}
			}
			return err
		},
	}

	cmd.Flags().BoolVar(&security, "security-key", false,
		"keep the secret in the plugged-in security key, protected by its PIN and a touch")
	cmd.Flags().BoolVar(&bare, "no-passphrase", false, "do not encrypt the key; anyone who has the file can use it")
	cmd.Flags().Var(&keyType, "key-type", "the key `TYPE`: ecdsa (the default, except in a security key) or ed25519")
	cmd.Flags().StringVar(&out, "out", "", "write the private key to `FILE`, or into that directory, with the other two files beside it")
	cmd.MarkFlagsMutuallyExclusive("security-key", "no-passphrase")
	return cmd
}

// keyPath returns the path of the private key, given the value of --out.
func keyPath(name policy.CustodianName, out string) (string, error) {
	switch info, err := os.Stat(out); {
	case out == "":
		return string(name), nil
	case out == "-":
		return "", cli.Usage("--out FILE", "a private key cannot be written to standard output")
	case err == nil && info.IsDir(), os.IsPathSeparator(out[len(out)-1]):
		return filepath.Join(out, string(name)), nil
	}
	return out, nil
}

// minPassphrase is the minimum length of a passphrase in characters. A thief with a copy of the key file can spend
// years guessing.
const minPassphrase = 12

func makeKeyFile(ctx context.Context, env *cli.Env, name policy.CustodianName, file string, keyType statement.KeyType,
	bare bool) (statement.Key, error) {
	private, key, err := keyType.NewKey(env.Random)
	if err != nil {
		return "", err
	}

	comment := "break-glass " + string(name)
	var block *pem.Block
	if bare {
		block, err = ssh.MarshalPrivateKey(private, comment)
	} else {
		var passphrase []byte
		if passphrase, err = askNewPassphrase(ctx, env); err != nil {
			return "", err
		}
		block, err = ssh.MarshalPrivateKeyWithPassphrase(private, comment, passphrase)
	}
	if err != nil {
		return "", fmt.Errorf("cannot encode the key: %w", err)
	}

	if err := cli.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
		return "", err
	}
	keys.Protect(file)
	return key, cli.WriteFile(file+".pub", fmt.Appendf(nil, "%s %s\n", key, comment), 0o644)
}

// askNewPassphrase prompts for a new passphrase twice. Otherwise a typo would not be noticed until the key is needed.
func askNewPassphrase(ctx context.Context, env *cli.Env) ([]byte, error) {
	first, err := env.Term.Passphrase(ctx, fmt.Sprintf("new passphrase (at least %d characters)", minPassphrase))
	if errors.Is(err, term.ErrNoInput) {
		return nil, cli.Usage("run this in a terminal, or add --no-passphrase if the file will be kept in a safe",
			"the key requires a passphrase: %v", err)
	}
	if err != nil {
		return nil, err
	}
	if len([]rune(string(first))) < minPassphrase {
		return nil, cli.Invalid("choose four unrelated words",
			"the passphrase is shorter than %d characters: nothing was written", minPassphrase)
	}

	again, err := env.Term.Passphrase(ctx, "repeat the passphrase")
	if err == nil && !bytes.Equal(first, again) {
		err = cli.Invalid("run the command again", "the passphrases do not match: nothing was written")
	}
	return first, err
}

// makeSecurityKey runs ssh-keygen to create a key on a FIDO2 security key. The key requires user verification for each
// use, so that someone who finds the device cannot use it.
func makeSecurityKey(ctx context.Context, env *cli.Env, name policy.CustodianName, file string,
	keyType statement.KeyType) (statement.Key, error) {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return "", err
	}

	env.Term.Info("enter the security key's PIN, then touch it")
	_, err := env.Keys("").Keygen(ctx, true, nil, "-q", "-t", keyType.Flag()+"-sk", "-O", "verify-required",
		"-O", "application=ssh:break-glass", "-N", "", "-C", "break-glass "+string(name), "-f", file)
	if err != nil {
		return "", cli.Invalid(keys.KeygenHint(err, "plug in a FIDO2 security key that has a PIN, or omit --security-key"),
			"ssh-keygen failed: %v", err)
	}

	created, err := keys.OpenFile(ctx, env.Term, file)
	if err != nil {
		return "", err
	}
	return created.Key, nil
}
