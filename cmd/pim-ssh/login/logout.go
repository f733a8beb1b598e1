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
		Long: "Removes the provider's token, and the key that login made for it. It asks nobody: your grants go on,\n" +
			"and your browser stays signed in at the provider. To end a grant, first type: pim-ssh return",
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
	if err := errors.Join(c.ForgetSignIn(), os.RemoveAll(filepath.Join(dir, personKeyFile)),
		os.RemoveAll(filepath.Join(dir, jobKeyFile))); err != nil {
		return err
	}
	if signedIn {
		env.Term.Info("signed out of %s on this computer; grants go on until they end", last.Issuer)
	} else {
		env.Term.Info(notSignedIn)
	}
	return nil
}
