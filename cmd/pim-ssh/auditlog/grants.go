package auditlog

import (
	"context"
	"encoding/csv"
	"io"
	"slices"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/term"
)

// ListGrants returns the selected grants and sessions with their verdicts, and marks drills. The account may be empty.
func ListGrants(ctx context.Context, t *term.Terminal, s *reader.Selection, account statement.Account) (reader.Answer, error) {
	answer, err := s.Answer(ctx, AccountFilter(t, account))
	if err != nil {
		return answer, err
	}
	return answer, s.MarkDrills(ctx, answer.Grants)
}

// AccountFilter returns a filter that keeps only access to account, or nil if account is empty.
func AccountFilter(t *term.Terminal, account statement.Account) func([]*summary.Access) []*summary.Access {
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

	// Without a warning, a typo in the account name would suggest that only users with full root had access.
	if len(given) > 0 && !isKnown {
		t.Warn("none of these grants names the account %s; they name %s", account, summary.Some(lists.SortedSet(given), ", "))
	}
	return kept
}

// Rows returns an answer's rows for JSON or CSV, which are read without the verdict on the whole list. If that list may
// lack something, no row says "verified".
func Rows(answer reader.Answer) []reader.Grant {
	if VerdictError(answer.Verdict, false) == nil {
		return answer.Grants
	}
	inDoubt := verdict.Of(verdict.Reason{State: verdict.Incomplete, Code: "list-incomplete", Text: "this row passed every check, but the list did not",
		Next: "add --with-verdict to see why"})
	rows := slices.Clone(answer.Grants)
	for i, row := range rows {
		if row.Verdict.State == verdict.Verified {
			rows[i].Verdict = inDoubt
		}
	}
	return rows
}

// WriteGrantsCSV writes a header, and a row for each grant, break-glass session or console session.
func WriteGrantsCSV(to io.Writer, answer reader.Answer) error {
	rows := [][]string{append(summary.AccessCSVHeader(), "verdict", "drill", "changes", "command", "command_started", "command_result",
		"requested_at", "mfa", "mfa_proven", "approvals", "uses_outside_period")}
	for _, a := range Rows(answer) {
		rows = append(rows, slices.Concat(a.CSV(), []string{string(a.Verdict.State)}, a.NotesCSV()))
	}
	return csv.NewWriter(to).WriteAll(rows)
}

// AccountsOf returns the accounts that a grant gives access to. Login accounts come first, followed by sudo's target
// accounts in the form "sudo:ACCOUNT".
func AccountsOf(a *summary.Access) []string {
	as := text.Strings(a.Accounts)
	for _, account := range a.SudoAs {
		as = append(as, "sudo:"+string(account))
	}
	return as
}
