package breakglass

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
	"pim-ssh/cmd/pim-ssh/term"
)

// keygenJSON is what `breakglass keygen -o json` prints.
type keygenJSON struct {
	Custodian   policy.CustodianName `json:"custodian"`
	Key         statement.Key        `json:"key"`
	Fingerprint string               `json:"fingerprint"`
	File        string               `json:"file"`
	Card        string               `json:"card"`
}

func keygenCommand(env *cli.Env) *cobra.Command {
	var security, bare bool
	keyType := statement.Ed25519
	cmd := &cobra.Command{
		Use:   "keygen NAME",
		Short: "create a custodian's key and a printable card",
		Long: "Creates a custodian's key. The private key is written to the file NAME, the public key to NAME.pub,\n" +
			"and a printable card to NAME.html. The card shows the fingerprint and the line to add to\n" +
			"policy.yaml, both as text and as a QR code.\n\n" +
			"The command does not use the network; run it on an offline machine. It prompts twice for a\n" +
			"passphrase. With --security-key, the secret stays in the security key that is plugged in.",
		Example: "  pim-ssh breakglass keygen c1\n  pim-ssh breakglass keygen c2 --security-key",
		Args:    cli.OneArg("NAME", "pim-ssh breakglass keygen c1"),
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := policy.ParseCustodianName(args[0])
			if err != nil {
				return cli.Usage("pim-ssh breakglass keygen c1", "%v", err)
			}
			files := []string{args[0], args[0] + ".pub", args[0] + ".html"}
			for _, path := range files {
				if _, err := os.Lstat(path); err == nil {
					return cli.Usage("a different directory or name", "%s already exists", path)
				}
			}
			var key statement.Key
			if security {
				key, err = makeSecurityKey(cmd.Context(), env, name, keyType)
			} else {
				key, err = makeKeyFile(cmd.Context(), env, name, keyType, bare)
			}
			if err == nil {
				err = writeKeyCard(env, name, key)
			}
			if err != nil { // on a full stick a key without its card would keep the name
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
	cmd.Flags().Var(&keyType, "key-type", "the key `TYPE`: ed25519, or ecdsa for hosts in FIPS mode")
	cmd.MarkFlagsMutuallyExclusive("security-key", "no-passphrase")
	return cmd
}

// minPassphrase is how many characters a passphrase has at least: a stolen copy of the file can be tried for years.
const minPassphrase = 12

func makeKeyFile(ctx context.Context, env *cli.Env, name policy.CustodianName, keyType statement.KeyType,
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
	if err := cli.WriteFile(string(name), pem.EncodeToMemory(block), 0o600); err != nil {
		return "", err
	}
	return key, cli.WriteFile(string(name)+".pub", fmt.Appendf(nil, "%s %s\n", key, comment), 0o644)
}

// askNewPassphrase asks twice. Otherwise a typing mistake would show on the day when the key is needed.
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

// makeSecurityKey has ssh-keygen make a key in the security key. It verifies its holder at each use, so that somebody
// who finds it cannot use it.
func makeSecurityKey(ctx context.Context, env *cli.Env, name policy.CustodianName,
	keyType statement.KeyType) (statement.Key, error) {
	env.Term.Info("enter the security key's PIN, then touch it")
	cmd := exec.CommandContext(ctx, "ssh-keygen", "-q", "-t", string(keyType)+"-sk", "-O", "verify-required",
		"-O", "application=ssh:break-glass",
		"-N", "", "-C", "break-glass "+string(name), "-f", string(name))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, env.Stderr, env.Stderr
	if err := cmd.Run(); err != nil {
		return "", cli.Invalid("plug in a FIDO2 security key that has a PIN, or omit --security-key",
			"ssh-keygen failed: %v", err)
	}
	file, err := keys.OpenFile(ctx, env.Term, string(name))
	if err != nil {
		return "", err
	}
	return file.Key, nil
}

// writeKeyCard writes what is printed and goes into the safe beside the key, and prints the line for the policy.
func writeKeyCard(env *cli.Env, name policy.CustodianName, key statement.Key) error {
	line := fmt.Sprintf("%s: %q", name, string(key))
	picture, err := cli.QRCode(line)
	if err != nil {
		return err
	}
	card := sheet{title: "Break-glass key for " + string(name), picture: picture, parts: []sheetPart{
		{"FINGERPRINT", []string{"  " + key.Fingerprint(), "  created " + env.Clock().String()}},
		{"ADD TO POLICY.YAML, UNDER breakglass: custodians: (ALSO IN THE QR CODE)", []string{"\t" + line}},
		{"HOW TO STORE IT", []string{
			"  Store the key on its own. Never keep two custodians' keys in the same safe, building or pocket.",
			"  Store its passphrase or PIN somewhere else, where the custodian's deputy can find it.",
			"  Keep both off any computer that people work on. Never use this key for everyday logins.",
		}},
		{"HOW TO TEST IT", []string{"  Every 90 days, run: pim-ssh breakglass drill HOST"}},
	}}
	path := string(name) + ".html"
	if err := cli.WriteFile(path, []byte(card.html()), 0o644); err != nil {
		return err
	}
	if env.JSON() {
		return env.Term.JSON(keygenJSON{name, key, key.Fingerprint(), string(name), path})
	}
	env.Term.Result("%s", line)
	env.Term.Info("wrote the key to %s and a printable card to %s. Add the line above to policy.yaml, under "+
		"breakglass: custodians:",
		name, path)
	return nil
}
