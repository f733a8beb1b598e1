package policy

import (
	"context"

	"pim-ssh/cmd/pim-ssh/cli"
)

// EditPools is Edit for pim-ssh host add --pool, whose package cannot import this one.
func EditPools(ctx context.Context, c *cli.Connection, flags EditFlags, change Change) error {
	_, err := Edit(ctx, c, flags, change)
	return err
}
