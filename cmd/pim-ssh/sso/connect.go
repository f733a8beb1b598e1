package sso

import (
	"context"
	"errors"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/cmd/pim-ssh/cli"
)

// ReadChainFile reads a signed policy file. It returns nil data without an error only if path is empty. The file may be
// a pipe, so callers must read it only once.
func ReadChainFile(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	data, err := bounded.ReadSigned(path)
	if err != nil {
		return nil, cli.Invalid("ask a steward for the signed policy file", "cannot read the signed policy file: %v", err)
	}
	return data, nil
}

// OpenDeployment joins the deployment of signedPolicy. If that is nil, it opens the deployment that this computer has
// already joined.
func OpenDeployment(env *cli.Env, signedPolicy []byte) (*cli.Connection, error) {
	if signedPolicy == nil {
		return env.Offline()
	}
	settings, _ := env.ReadSettings() // empty if the user has not joined yet
	return env.Join(settings, signedPolicy)
}

// Connect opens a deployment, and updates its policy if a broker answers. If the user has not joined yet, the error
// suggests the given command.
func Connect(ctx context.Context, env *cli.Env, signedPolicy []byte, command string) (*cli.Connection, error) {
	c, err := OpenDeployment(env, signedPolicy)
	if errors.Is(err, client.ErrNotJoined) {
		return nil, cli.Invalid(command+", using the signed policy file from a steward; or the command that pim-ssh user add printed for you", "%w", client.ErrNotJoined)
	}
	if err != nil {
		return nil, err
	}
	if err = c.Update(ctx); broker.KindOf(err) == broker.Unavailable && ctx.Err() == nil {
		env.Term.Warn("no broker is reachable; using the saved policy revision %d", c.Chain().Ref().Revision)
		return c, nil
	}
	return c, err
}
