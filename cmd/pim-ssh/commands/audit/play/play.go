package play

import (
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/playback"
)

const example = "pim-ssh audit play g-k7q2 --identity recordings.key"

// Command is pim-ssh audit play.
func Command(env *cli.Env) *cobra.Command {
	var selection auditlog.SelectionFlags
	var o playback.Options
	cmd := &cobra.Command{
		Use:   "play [GRANT]",
		Short: "verify and play session recordings, or search them",
		Long: `Plays the recordings of a grant, a break-glass session (e-N@HOST) or a period. Each chunk of a
recording must be signed by its host, match its hash in the audit log, and fall within the grant
that users signed. If anything is missing or altered, it is reported, the rest is played, and the
exit code is 1.

The start of each line shows where it comes from:

  ==  pim-ssh itself
  |   the session's output
  !   the session's error output
  <   piped input
  *   a note about a file transfer
  ~   text that was overwritten or erased (only with --text)`,
		Example: "  " + example + "\n  pim-ssh audit play g-k7q2 --list\n" +
			"  pim-ssh audit play --search 'DROP TABLE' --since 7d --identity recordings.key",
		Args: cli.AtMostOneArg("GRANT", example),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := selection.Selection(env)
			if err != nil {
				return err
			}
			s.ID = strings.Join(args, "")
			if s.ID == "" && s.Since == 0 {
				return cli.Usage("pim-ssh audit grants", "play requires a GRANT, or a period that starts with --since")
			}
			if err := o.Prepare(cmd, env, s.Question); err != nil {
				return err
			}

			return auditlog.PrintFailure(env, playback.Play(cmd.Context(), env, s, o), auditlog.NewJSONPrinter(env, func(v verdict.Verdict) any {
				return playback.VerdictJSON{Type: "verdict", State: playback.Failed, Faults: len(v.Reasons), Verdict: v}
			}))
		},
	}

	selection.Add(cmd)
	auditlog.AddArchiveFlag(cmd, env)
	o.AddFlags(cmd)
	return cmd
}
