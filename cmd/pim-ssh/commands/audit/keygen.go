package audit

import (
	"errors"
	"io/fs"

	"github.com/spf13/cobra"

	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
)

// keygenJSON is what `audit keygen -o json` prints.
type keygenJSON struct {
	Recipient policy.Recipient `json:"recipient"`
	File      string           `json:"file"`
}

func keygenCommand(env *cli.Env) *cobra.Command {
	var out string
	cmd := &cobra.Command{
		Use:   "keygen FILE",
		Short: "create a key that decrypts session recordings or backups",
		Long: `Writes an age secret key to FILE, and prints its public key, for backups or for
recordings.recipients in policy.yaml. Anyone who has FILE can read what is encrypted to it,
including every secret that appeared in a recorded session. Without the key, nothing can be
decrypted. Keep it out of git.

The key is post-quantum. The command needs no network. age-keygen creates the same kind of key
from age 1.4 on, and age -p protects it with a passphrase.`,
		Example: "  pim-ssh audit keygen recordings.key",
		Args:    cli.AtMostOneArg("FILE", "pim-ssh audit keygen recordings.key"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if out != "" {
				args = append(args, out)
			}
			if err := cli.OneArg("FILE", "pim-ssh audit keygen recordings.key")(cmd, args); err != nil {
				return err
			}
			return keygen(env, args[0])
		},
	}
	cmd.Flags().StringVar(&out, "out", "", "write the secret key to `FILE`, instead of giving it as an argument")
	return cmd
}

func keygen(env *cli.Env, path string) error {
	recipient, err := auditlog.WriteAgeKey(path)
	if errors.Is(err, fs.ErrExist) {
		return cli.Usage("choose another file name", "%s already exists", path)
	}
	if err != nil {
		return err
	}

	if env.JSON() {
		return env.Term.JSON(keygenJSON{recipient, path})
	}
	env.Term.Result("%s", recipient)
	env.Term.Info("the secret key is in %s: store it safely, outside git; use the public key above for backups or recordings.recipients", path)
	return nil
}
