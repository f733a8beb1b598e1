package audit

import (
	"github.com/spf13/cobra"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
)

func archiveCommand(env *cli.Env) *cobra.Command {
	var before string
	var drop, declaresLost bool
	cmd := &cobra.Command{
		Use:   "archive",
		Short: "copy old events to the archive, so that brokers can drop them",
		Long: `Verifies the events that are not yet archived, writes those older than the policy's archive.keep
to the archive as closed periods, and reads every file back.

With --drop, it then verifies the archived copy of every event that the brokers still hold, and
signs a message that lets them delete those events. It is safe to run again, even after it was
killed. Only operators can run it.`,
		Example: `  pim-ssh audit archive
  # Also let the brokers delete what is archived from before 2026
  pim-ssh audit archive --before 2026-01 --drop`,
		Args: cli.NoArgs("pim-ssh audit archive"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			end, err := env.ParseTime(before, cli.Past)
			if err != nil {
				return err
			}

			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			if err := c.CheckAdmin(statement.Operator); err != nil {
				return err
			}

			run, err := auditlog.NewArchiveRun(c, end, drop)
			if err != nil {
				return err
			}
			run.DeclaresLost = declaresLost
			return run.AddHint(run.Do(cmd.Context(), drop))
		},
	}

	cmd.Flags().StringVar(&before, "before", "", "archive only events before this `TIME`: 2026-01, 2026-01-15 or 400d")
	cmd.Flags().BoolVar(&drop, "drop", false, "let brokers drop the events that are in the archive")
	cmd.Flags().BoolVar(&declaresLost, "declare-lost", false, "continue even though the archive lacks events that "+
		"brokers have dropped, and mark them as lost permanently")
	auditlog.AddArchiveFlag(cmd, env)
	return cmd
}
