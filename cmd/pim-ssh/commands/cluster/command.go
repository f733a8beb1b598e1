package cluster

import (
	"github.com/spf13/cobra"

	"pim-ssh/cmd/pim-ssh/cli"
)

// Command is pim-ssh cluster.
func Command(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "check, change, back up and restore the broker cluster",
		Example: `  pim-ssh cluster status
  pim-ssh cluster backup /backups/pim-ssh/ --to "$(cat backup.pub)"`,
	}
	cmd.AddCommand(statusCommand(env), addCommand(env), removeCommand(env), rulesCommand(env), backupCommand(env),
		restoreCommand(env))
	return cli.Group(cmd)
}
