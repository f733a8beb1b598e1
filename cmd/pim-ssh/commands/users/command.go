package users

import (
	"github.com/spf13/cobra"

	"pim-ssh/cmd/pim-ssh/cli"
)

// Command is pim-ssh user.
func Command(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "user", Short: "list, invite and remove users", Example: "  pim-ssh user list\n  pim-ssh user add bob"}
	cmd.AddCommand(addCommand(env), listCommand(env), showCommand(env), removeCommand(env))
	return cli.Group(cmd)
}
