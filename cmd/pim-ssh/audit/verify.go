package audit

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/cmd/pim-ssh/cli"
)

func verifyCommand(env *cli.Env, dir *string) *cobra.Command {
	var withoutArchive, requireComplete bool
	var last withVerdict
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
			if err := last.check(env.JSON()); err != nil {
				return err
			}

			_, logs, err := openLogs(cmd.Context(), env, *dir)
			if err != nil {
				return err
			}
			all := verdict.Of()
			err = logs.Verify(cmd.Context(), withoutArchive, func(r reader.Result) error {
				all = reader.Join(all, r.Verdict)
				return printResult(env, r)
			})
			if err != nil {
				return TellFailure(env, err, func(v verdict.Verdict) error {
					// If the combined verdict of all brokers shows the failure too, print that instead of v. It lists
					// the problems in every broker's audit log.
					if all.State == verdict.Failed {
						v = all
					}
					return last.print(env, v)
				})
			}

			what := "the whole audit log"
			if all.State != verdict.Verified {
				what = "no problem was found, but not everything could be checked"
			}
			TellVerdict(env, all, what, allReasons)
			return cmp.Or(last.print(env, all), VerdictError(all, requireComplete))
		},
	}

	cmd.Flags().BoolVar(&withoutArchive, "without-archive", false, "verify only the events on the brokers, starting "+
		"from the archive snapshot that an operator signed")
	AddRequireCompleteFlag(cmd, &requireComplete)
	last.add(cmd)
	return cmd
}

func printResult(env *cli.Env, v reader.Result) error {
	if v.IsArchive && !env.JSON() && v.Sound {
		env.Term.Result("%s: %s: %d events in %s", v.Record, VerdictWord(verdict.Verified), v.Events, cli.Count(v.Periods, "period"))
		return nil
	}
	if !v.IsArchive { // Print these warnings only for a broker's audit log. For the archive, they would be repeats.
		warnOfHistory(env, v)
	}
	if env.JSON() {
		return env.Term.JSON(v)
	}

	if v.Sound {
		part := ""
		if v.From > 0 {
			part = fmt.Sprintf(" from event %d onwards (earlier events were not checked)", v.From)
		}
		env.Term.Result("%s: %s%s: %d events, root %s, signed by %s", v.Record, VerdictWord(verdict.Verified), part, v.Events, v.Root, v.SignedBy)
		messages := cli.Count(int(v.Statements), "signed message") + " verified"
		if v.ByPasskey > 0 {
			messages += fmt.Sprintf(", %d by passkey", v.ByPasskey)
		}
		if v.Refused == 0 {
			messages += ", none refused by the brokers"
		}
		env.Term.Info("  %s; %s recomputed", messages, cli.Count(int(v.Grants), "grant"))
		if v.Refused > 0 {
			env.Term.Info("  the log also shows %s that the brokers refused; this is not a verification failure",
				cli.Count(int(v.Refused), "signed message"))
		}
		return nil
	}
	env.Term.Result("%s: %s", v.Record, VerdictWord(verdict.Failed))
	return nil
}

func warnOfHistory(env *cli.Env, v reader.Result) {
	for _, complaint := range v.Complaints {
		env.Term.Warn("host %s reported (event %d) that it rejected a broker's audit log: %s", complaint.Host,
			complaint.Index, complaint.Why)
	}
	for _, restored := range v.Epochs {
		env.Term.Warn("%s", reader.DescribeRestore(restored))
	}
}
