package login

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
)

// LogoutCommand is pim-ssh logout.
func LogoutCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "logout",
		Short: "forget your sign-in on this computer",
		Long: "Removes the provider's token, the key that login made for it, and the keys of the grants that it asked for.\n" +
			"If you joined with a listed key, your grants keep theirs. It asks nobody: running sessions go on, and your\n" +
			"browser stays signed in at the provider. To end a grant, first type: pim-ssh return",
		Args: cli.NoArgs("pim-ssh logout"),
		RunE: func(*cobra.Command, []string) error { return logout(env) },
	}
}

const notSignedIn = "you were not signed in"

// logout removes our keys too: the record holds the token, so whoever reads it and has the key could go on.
func logout(env *cli.Env) error {
	c, err := env.Offline()
	if errors.Is(err, client.ErrNotJoined) { // a job that cleans up after a failure
		env.Term.Info(notSignedIn)
		return nil
	}
	if err != nil {
		return err
	}
	dir, err := env.StateDir()
	if err != nil {
		return err
	}
	last, signedIn := c.LastSignIn()
	err = errors.Join(c.ForgetSignIn(), os.RemoveAll(filepath.Join(dir, personKeyFile)),
		os.RemoveAll(filepath.Join(dir, jobKeyFile)))
	removed, errGrants := c.Grants.RemoveSignedOut()
	if err = errors.Join(err, errGrants); err != nil {
		return err
	}
	if signedIn {
		env.Term.Info("signed out of %s on this computer", last.Issuer)
	} else {
		env.Term.Info(notSignedIn)
	}
	for _, id := range removed {
		env.Term.Info("removed the key of %s, so no new login from here uses it; sessions that run go on", cli.ShortID(id))
	}
	return nil
}
