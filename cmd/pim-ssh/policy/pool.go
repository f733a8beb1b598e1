package policy

import (
	"context"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
)

// EditPools is Edit for pim-ssh host add --pool, whose package cannot import this one.
func EditPools(ctx context.Context, c *cli.Connection, path string, options hosts.SignOptions,
	change func(*policyfile.Editor, *policy.Document) error) error {
	_, err := Edit(ctx, c, EditFlags{Path: path, Yes: options.Yes, unreadable: options.AllowUnreadable}, change)
	return err
}
