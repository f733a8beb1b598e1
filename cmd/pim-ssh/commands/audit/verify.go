package audit

import (
	"cmp"

	"github.com/spf13/cobra"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
)

func verifyCommand(env *cli.Env, dir *string) *cobra.Command {
	var withoutArchive, requireComplete bool
	var last verdictFlag
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "verify the whole audit log, and report the first problem",
		Long: `Reads every broker's whole audit log. Its events, Merkle tree tiles and signed checkpoint must
match each other, the other brokers' checkpoints, the checkpoints that this computer verified
before, and those that hosts report having seen. Every decision is then replayed from its signed
messages, and every grant is checked against the policy that was in effect at the time.

The first problem is reported with the event that it concerns, and the exit code is 1. If there is
an archive, it is verified first, and every altered, truncated or missing file is listed.`,
		Example: `  pim-ssh audit verify
  # Verify a copy of a broker's audit log, without contacting any broker
  pim-ssh audit verify --dir ./record`,
		Args: cli.NoArgs("pim-ssh audit verify"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := last.Check(env.JSON()); err != nil {
				return err
			}

			_, logs, err := auditlog.OpenLogs(cmd.Context(), env, *dir)
			if err != nil {
				return err
			}
			all := verdict.Of()
			err = logs.Verify(cmd.Context(), withoutArchive, func(r reader.Result) error {
				all = reader.Join(all, r.Verdict)
				return auditlog.PrintLogResult(env, r)
			})
			if err != nil {
				return auditlog.PrintFailure(env, err, func(v verdict.Verdict) error {
					// If the combined verdict of all brokers shows the failure too, print that instead of v. It lists
					// the problems in every broker's audit log.
					if all.State == verdict.Failed {
						v = all
					}
					return last.Print(env, v)
				})
			}

			what := "the whole audit log"
			if all.State != verdict.Verified {
				what = "no problem was found, but not everything could be checked"
			}
			auditlog.PrintVerdict(env, all, what, allReasonsHint)
			return cmp.Or(last.Print(env, all), auditlog.VerdictError(all, requireComplete))
		},
	}

	cmd.Flags().BoolVar(&withoutArchive, "without-archive", false, "verify only the events on the brokers, starting "+
		"from the archive snapshot that an operator signed")
	auditlog.AddRequireCompleteFlag(cmd, &requireComplete)
	last.Add(cmd)
	return cmd
}
