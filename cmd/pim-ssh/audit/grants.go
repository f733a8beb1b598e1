package audit

import (
	"cmp"
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func grantsCommand(env *cli.Env, dir *string) *cobra.Command {
	var flags SelectionFlags
	var format, account string
	var requireComplete, all bool
	var last withVerdict
	cmd := &cobra.Command{
		Use:   "grants",
		Short: "list who had access, why, who approved it and what they did",
		Long: `Prints one line for each grant that was open during the period, even if it began earlier, and one
for each break-glass or console session. --all adds the requests that were not granted.

--host also finds grants by label that covered the host, and counts only what that host reported.
--user matches the holder of a grant or a break-glass custodian, not an approver.

The verdict follows on standard error: verified, incomplete (with what is missing) or FAILED.
With --json --with-verdict, it is also the last line of the output.`,
		Example: `  # Who had access to db1 on 1 December?
  pim-ssh audit grants --host db1 --since 2026-12-01 --until 2026-12-02
  # All access as root in the last 90 days, for a spreadsheet
  pim-ssh audit grants --account root --since 90d --out root.csv`,
		Args: cli.NoArgs("pim-ssh audit grants --host HOST"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			format := formatOfOut(cmd, format, "csv", "json")
			if !slices.Contains([]string{"", "text", "csv", "json"}, format) {
				return cli.Usage("--format text, csv or json", "unknown format %q", format)
			}
			if _, err := statement.ParseAccount(account); err != nil && cmd.Flags().Changed("account") {
				return cli.Usage("--account root", "--account: %v", err)
			}
			isJSON := format == "json" || (format == "" && env.JSON())
			if err := last.check(isJSON); err != nil {
				return err
			}

			var answer reader.Answer
			s, err := flags.open(cmd.Context(), env, *dir)
			if err == nil {
				s.Ungranted = all
				answer, err = ListGrants(cmd.Context(), env.Term, s, statement.Account(account))
			}
			switch {
			case err != nil:
				return TellFailure(env, err, func(v verdict.Verdict) error { return last.print(env, v) })
			case format == "csv":
				err = WriteGrantsCSV(&env.Results, answer.Grants)
			case isJSON:
				err = cmp.Or(term.JSONLines(env.Term, answer.Grants), last.print(env, answer.Verdict, answer.Unenforced...))
			default:
				printGrants(env, answer.Grants, all)
			}
			if err != nil {
				return err
			}

			what := fmt.Sprintf("the list of grants (%s)", cli.Count(len(answer.Grants), "row"))
			if !env.Term.Short() {
				what += ", from " + DescribeBasis(s.Basis())
			}
			TellPeriod(env, s.Covered())
			TellVerdict(env, answer.Verdict, what, allReasons)
			env.Term.WarnSome(reader.DescribeUnenforced(answer.Unenforced), allReasons)
			return VerdictError(answer.Verdict, requireComplete)
		},
	}

	flags.Add(cmd)
	AddRequireCompleteFlag(cmd, &requireComplete)
	last.add(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "also list requests that were denied or withdrawn, have expired or are pending")
	cmd.Flags().StringVar(&account, "account", "", "only grants for this `ACCOUNT`, by login or sudo; full root, "+
		"break-glass and console sessions are always listed")
	cmd.Flags().StringVar(&format, "format", "", "the output `FORMAT`: text, csv or json (default: csv or json if --out "+
		"has that extension, otherwise text)")
	_ = cmd.RegisterFlagCompletionFunc("format", cobra.FixedCompletions([]string{"text", "csv", "json"},
		cobra.ShellCompDirectiveNoFileComp)) // fails only for an unknown flag
	cli.RedirectFlag(cmd, env)
	return cmd
}

// ListGrants returns the selected grants and sessions with their verdicts, and marks drills. The account may be empty.
func ListGrants(ctx context.Context, t *term.Terminal, s *reader.Selection, account statement.Account) (reader.Answer, error) {
	answer, err := s.Answer(ctx, KeepAccount(t, account))
	if err != nil {
		return answer, err
	}
	return answer, s.MarkDrills(ctx, answer.Grants)
}

// KeepAccount returns a filter that keeps only access to account, or nil if account is empty.
func KeepAccount(t *term.Terminal, account statement.Account) func([]*summary.Access) []*summary.Access {
	if account == "" {
		return nil
	}
	return func(all []*summary.Access) []*summary.Access { return keepAccount(t, all, account) }
}

// keepAccount keeps the grants and sessions that allowed an account, or were used as that account.
func keepAccount(t *term.Terminal, all []*summary.Access, account statement.Account) (kept []*summary.Access) {
	var given []statement.Account
	isKnown := false
	for _, a := range all {
		if a.HasAccount(account) || a.ReachesEveryAccount() {
			kept = append(kept, a)
		}
		if a.Kind == summary.ByGrant || a.Kind == summary.Ungranted {
			given = append(given, slices.Concat(a.Accounts, a.SudoAs)...)
			isKnown = isKnown || a.HasAccount(account)
		}
	}

	slices.Sort(given)
	// Without a warning, a typo in the account name would suggest that only users with full root had access.
	if len(given) > 0 && !isKnown {
		t.Warn("none of these grants names the account %s; they name %s", account, summary.Some(slices.Compact(given), ", "))
	}
	return kept
}

// WriteGrantsCSV writes a header, and a row for each grant, break-glass session or console session.
func WriteGrantsCSV(to io.Writer, found []reader.Grant) error {
	rows := [][]string{append(summary.AccessCSVHeader(), "verdict", "drill", "changes", "command", "command_started", "command_result",
		"requested_at", "mfa", "mfa_proven", "approvals")}
	for _, a := range found {
		rows = append(rows, slices.Concat(a.CSV(), []string{string(a.Verdict.State)}, a.NotesCSV()))
	}
	return csv.NewWriter(to).WriteAll(rows)
}

// AccountsOf returns the accounts that a grant gives access to. Login accounts come first, followed by sudo's target
// accounts in the form "sudo:ACCOUNT".
func AccountsOf(a *summary.Access) []string {
	as := cli.Strings(a.Accounts)
	for _, account := range a.SudoAs {
		as = append(as, "sudo:"+string(account))
	}
	return as
}
