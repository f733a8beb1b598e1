package audit

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
)

func grantsCommand(env *cli.Env, dir *string) *cobra.Command {
	var flags auditlog.SelectionFlags
	var format, account string
	var requireComplete, all bool
	var last verdictFlag
	cmd := &cobra.Command{
		Use:   "grants",
		Short: "list who had access, why, who approved it and what they did",
		Long: `Prints one line for each grant that was open during the period, even if it began earlier, and one
for each break-glass or console session. --all adds the requests that were not granted.

--host also finds grants by label that covered the host, and counts only what that host reported.
--user matches the holder of a grant or a break-glass custodian, not an approver.

The verdict follows on standard error: verified, incomplete (exit code 8) or FAILED (1).
With --json --with-verdict, it is also the last line of the output.`,
		Example: `  # Who had access to db1 on 1 December?
  pim-ssh audit grants --host db1 --since 2026-12-01 --until 2026-12-02
  # All access as root in the last 90 days, for a spreadsheet
  pim-ssh audit grants --account root --since 90d --out root.csv`,
		Args: cli.NoArgs("pim-ssh audit grants --host HOST"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			format := formatOfOutFile(cmd, format, "csv", "json")
			if !slices.Contains([]string{"", "text", "csv", "json"}, format) {
				return cli.Usage("--format text, csv or json", "unknown format %q", format)
			}
			if _, err := statement.ParseAccount(account); err != nil && cmd.Flags().Changed("account") {
				return cli.Usage("--account root", "--account: %v", err)
			}
			isJSON := format == "json" || (format == "" && env.JSON())
			if err := last.Check(isJSON); err != nil {
				return err
			}

			var answer reader.Answer
			s, err := flags.Open(cmd.Context(), env, *dir)
			if err == nil {
				s.Ungranted = all
				answer, err = auditlog.ListGrants(cmd.Context(), env.Term, s, statement.Account(account))
			}
			switch {
			case err != nil:
				return auditlog.PrintFailure(env, err, func(v verdict.Verdict) error { return last.Print(env, v) })
			case format == "csv":
				err = auditlog.WriteGrantsCSV(&env.Results, answer)
			case isJSON:
				err = cmp.Or(env.Term.JSONLines(auditlog.Rows(answer)), last.Print(env, answer.Verdict, answer.Unenforced...))
			default:
				printGrants(env, answer.Grants, all)
			}
			if err != nil {
				return err
			}

			what := fmt.Sprintf("the list of grants (%s)", text.Count(len(answer.Grants), "row"))
			if !env.Term.Short() {
				what += ", from " + auditlog.DescribeBasis(s.Basis())
			}
			auditlog.PrintPeriod(env, s.Covered())
			auditlog.PrintVerdict(env, answer.Verdict, what, allReasonsHint)
			env.Term.WarnSome(reader.DescribeUnenforced(answer.Unenforced), allReasonsHint)
			return auditlog.VerdictError(answer.Verdict, requireComplete)
		},
	}

	flags.Add(cmd)
	auditlog.AddRequireCompleteFlag(cmd, &requireComplete)
	last.Add(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "also list the requests made in the period that were denied or withdrawn, have expired or are pending")
	cmd.Flags().StringVar(&account, "account", "", "only grants for this `ACCOUNT`, by login, sudo or Unix groups; full root, "+
		"break-glass and console sessions are always listed")
	cmd.Flags().StringVar(&format, "format", "", "the output `FORMAT`: text, csv or json (default: csv or json if --out "+
		"has that extension, otherwise text)")
	_ = cmd.RegisterFlagCompletionFunc("format", cobra.FixedCompletions([]string{"text", "csv", "json"},
		cobra.ShellCompDirectiveNoFileComp)) // fails only for an unknown flag
	cli.RedirectFlag(cmd, env)
	return cmd
}
