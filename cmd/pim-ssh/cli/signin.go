package cli

import (
	"cmp"
	"context"
	"errors"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/term"
)

// Join opens the deployment defined by data, the content of a signed policy file. Nothing is written to disk until the
// caller saves the deployment with the connection's Pin method.
func (e *Env) Join(settings Settings, data []byte) (*Connection, error) {
	config, err := e.ClientConfig(settings)
	if err != nil {
		return nil, err
	}
	c, err := client.Join(config, data)
	if err != nil {
		return nil, err
	}
	return e.connection(c, settings), nil
}

// FinishSignIn verifies an SSO login, and saves the session and the deployment's signed policy on this computer. From
// then on, this connection and later commands act as the user who logged in.
func (c *Connection) FinishSignIn(ctx context.Context, s client.SignIn) (*policy.SignIn, error) {
	s.KeyName = cmp.Or(s.KeyName, s.Key.Fingerprint())
	says, err := c.UseSignIn(ctx, s)
	if err != nil {
		return nil, err
	}
	// An SSO session is bound to an SSH key. If the policy lists that key, save it in the settings, so that commands
	// can still sign with it after the session expires.
	if says.Listed && c.Settings.Person != says.Person {
		c.Settings = Settings{Person: says.Person, Key: s.KeyName}
	}
	return says, errors.Join(c.Pin(), c.SaveSignIn(), c.WriteSettings(c.Settings))
}

// MaySignIn reports whether a command may start an SSO login by itself, which requires an interactive user.
func (c *Connection) MaySignIn() bool {
	s := c.SignedIn()
	return c.Env.SignIn != nil && !c.NoInput && term.IsTerminal(c.Stderr) && (s == nil || !s.Machine)
}

// WithSignIn runs check. If a new SSO login would fix its error and MaySignIn allows one, it logs the user in and runs
// check again.
func (c *Connection) WithSignIn(ctx context.Context, check func() error) error {
	err := check()
	var needed *client.SignInError
	if !errors.As(err, &needed) || !c.MaySignIn() {
		return err
	}
	c.Term.Warn("%s", err)
	if err := c.Env.SignIn(ctx, c, needed.Need); err != nil {
		return err
	}
	return check()
}

// showSigner prints a possible cause of a refusal. Rights that the policy gives to a user by name require one of that
// user's listed keys. A user who logged in with SSO and a different key does not have those rights.
func (e *Env) showSigner(err error) {
	c := e.client
	kind := broker.KindOf(err)
	if c == nil || (kind != broker.Denied && kind != broker.Missing) || errors.As(err, new(*client.SignInError)) {
		return
	}
	doc := c.Policy()
	_, listed := doc.People[c.Person()]
	if s := doc.SignInOf(c.Person()); listed && s.ProvidersWord() {
		e.Term.Warn("  you are logged in through %s without a key that the policy lists; rights given to %s by name "+
			"require such a key", s.Issuer, s.Person)
	}
}
