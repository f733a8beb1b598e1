package evidence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/auditor/evidence"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
)

const example = "pim-ssh audit evidence g-k7q2 --out INC-42"

// Command is pim-ssh audit evidence.
func Command(env *cli.Env) *cobra.Command {
	var selection auditlog.SelectionFlags
	var dir string
	var allReports, requireComplete bool
	cmd := &cobra.Command{
		Use:   "evidence [GRANT] --out FOLDER",
		Short: "export evidence of a grant or a period for an external auditor",
		Long: `Writes a folder that proves a grant, a break-glass session (e-N@HOST) or a period. It contains the
signed messages, the policy, the hosts' enrolments, proofs that the events are in the audit log,
and the encrypted recordings. You sign the list of its files. Anyone who knows the deployment's id
can verify it offline, without joining the deployment.

The folder discloses every revision of the whole policy, and the reasons and sudo commands of its
grants.`,
		Example: `  pim-ssh audit evidence g-k7q2 --out INC-42
  pim-ssh audit evidence --host db1 --since 2026-12-01 --until 2027-01-01 --out db1-december
  # What the recipient runs
  pim-ssh audit evidence verify INC-42 --deployment ID`,
		Args: cli.AtMostOneArg("GRANT", example),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := selection.Selection(env)
			if err != nil {
				return err
			}
			s.ID = strings.Join(args, "")
			if s.ID == "" && s.Since == 0 {
				return cli.Usage(example, "evidence requires a GRANT, or a period that starts with --since")
			}
			if dir == "" {
				return cli.Usage(example, "specify the new folder with --out")
			}

			if err = evidence.CheckAbsent(dir); err == nil {
				err = write(cmd.Context(), env, s, dir, allReports, requireComplete)
			}
			if errors.Is(err, fs.ErrExist) {
				return cli.Invalid("specify a new folder with --out", "%s already exists, and evidence never overwrites anything", dir)
			}
			return auditlog.PrintFailure(env, err, auditlog.NewJSONPrinter(env, func(v verdict.Verdict) any { return damageJSON{Verdict: v} }))
		},
	}

	selection.Add(cmd)
	auditlog.AddArchiveFlag(cmd, env)
	cmd.Flags().StringVar(&dir, "out", "", "write the evidence to this new `FOLDER`")
	cmd.Flags().BoolVar(&allReports, "all-reports", false,
		"include the hosts' reports about other users in that time, to prove that no report is missing")
	auditlog.AddRequireCompleteFlag(cmd, &requireComplete)
	cmd.AddCommand(verifyCommand(env), playCommand(env))
	return cmd
}

func write(ctx context.Context, env *cli.Env, s *reader.Selection, dir string, allReports, requireComplete bool) error {
	if _, err := auditlog.Open(ctx, env, "", s); err != nil {
		return err
	}
	auditlog.PrintPeriod(env, s.Question)
	v, err := s.WriteEvidence(ctx, dir, allReports)
	if err != nil {
		return err
	}
	return cmp.Or(printWritten(env, dir, v, allReports), auditlog.VerdictError(v.Verdict, requireComplete))
}

func printWritten(env *cli.Env, dir string, v evidence.Verdict, allReports bool) error {
	command := fmt.Sprintf("pim-ssh audit evidence verify %s --deployment %s", dir, v.Deployment)
	auditlog.PrintVerdict(env, v.Verdict, counted(v), command)
	if slices.ContainsFunc(v.Verdict.Reasons, func(r verdict.Reason) bool { return r.Code == hostverify.Running }) {
		env.Term.Warn("more events may arrive: write a new folder later")
	}
	if env.JSON() {
		return env.Term.JSON(verdictJSON{Intact: true, Verdict: v})
	}

	env.Term.Result("wrote %s: %s, %s", dir, counted(v), text.Count(v.Events, "event"))
	env.Term.Info("it discloses the whole policy (%s), and the reasons and sudo commands of its grants; recordings "+
		"stay encrypted",
		text.Count(int(v.Policy.Revision), "revision"))
	if allReports {
		env.Term.Info("it also discloses what other users did on these hosts in that time")
	}
	env.Term.Info("the recipient should get the deployment's id from a steward, separately from the folder, and run:")
	env.Term.Info("  %s", command)
	return nil
}

func counted(v evidence.Verdict) string {
	if len(v.Accesses) == 1 {
		return v.Accesses[0].ID
	}
	return fmt.Sprintf("%d grants or break-glass sessions", len(v.Accesses))
}
