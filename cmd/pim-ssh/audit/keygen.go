package audit

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/cli"
)

// keygenJSON is what `audit keygen -o json` prints.
type keygenJSON struct {
	Recipient policy.Recipient `json:"recipient"`
	File      string           `json:"file"`
}

func keygenCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "keygen FILE",
		Short: "make a key that opens recordings",
		Long: "Writes a secret key of age to FILE, and prints its public key for recordings.recipients in policy.yaml.\n" +
			"Whoever has FILE reads every secret that was on a recorded screen; without any such file nobody can.\n" +
			"The command needs no network. age-keygen makes the same kind of key, and age -p gives it a passphrase.",
		Example: "  pim-ssh audit keygen recordings.key",
		Args:    cli.OneArg("FILE", "pim-ssh audit keygen recordings.key"),
		RunE: func(_ *cobra.Command, args []string) error {
			recipient, err := writeIdentity(args[0])
			if errors.Is(err, fs.ErrExist) {
				return cli.Usage("another name", "%s already exists", args[0])
			}
			if err != nil {
				return err
			}
			if env.JSON() {
				return env.Term.JSON(keygenJSON{recipient, args[0]})
			}
			env.Term.Result("%s", recipient)
			env.Term.Info("the secret key is in %s: keep a copy; give a steward the line above for recordings.recipients", args[0])
			return nil
		},
	}
}

// writeIdentity never replaces a file: recordings may depend on the key in it.
func writeIdentity(path string) (policy.Recipient, error) {
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return "", err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", err
	}
	_, err = fmt.Fprintf(file, "# public key: %s\n%s\n", identity.Recipient(), identity)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return "", errors.Join(err, os.Remove(path))
	}
	return policy.Recipient(identity.Recipient().String()), nil
}
