package login

import (
	"context"
	"errors"

	"pim-ssh/broker"
	"pim-ssh/broker/bounded"
	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
)

// readChainFile reads a signed policy file, and returns nil only if none is named. It may be a pipe, so read it once.
func readChainFile(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	data, err := bounded.ReadSigned(path)
	if err != nil {
		return nil, cli.Invalid("ask a steward for the signed policy file", "cannot read the signed policy file: %v", err)
	}
	return data, nil
}

// openDeployment opens the deployment of a signed policy, or without one the deployment that this computer has joined.
func openDeployment(env *cli.Env, signedPolicy []byte) (*cli.Connection, error) {
	if signedPolicy == nil {
		return env.Offline()
	}
	settings, _ := env.ReadSettings() // joining makes them
	return env.Join(settings, signedPolicy)
}

// connect opens a deployment, and updates its policy if a broker answers. The command is the hint for a new user.
func connect(ctx context.Context, env *cli.Env, signedPolicy []byte, command string) (*cli.Connection, error) {
	c, err := openDeployment(env, signedPolicy)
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
