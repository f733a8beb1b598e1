package alerts

import (
	"context"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// connection is a person's connection, with the client that reads as them.
type connection struct {
	*cli.Connection
	brokers *api.Client
}

func connected(env *cli.Env,
	run func(context.Context, connection, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := env.Connect(cmd.Context())
		if err != nil {
			return err
		}
		brokers, err := c.API(cmd.Context())
		if err != nil {
			return err
		}
		return run(cmd.Context(), connection{c, brokers}, args)
	}
}

func (c connection) submit(ctx context.Context, kind statement.Kind,
	body func(statement.Head) statement.Body) (api.Answer, error) {
	head, err := c.Head(kind, client.FilingLife)
	if err != nil {
		return api.Answer{}, err
	}
	return c.Submit(ctx, body(head))
}
