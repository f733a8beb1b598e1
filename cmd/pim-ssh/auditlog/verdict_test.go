package auditlog

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func TestAuditResultIsAWarningIfDataIsMissingButNotIfGrantsAreOpen(t *testing.T) {
	open := func(grant broker.GrantID, upTo statement.Time) verdict.Reason {
		return verdict.Reason{State: verdict.Incomplete, Code: hostverify.Running, Grant: grant, VerifiedUpTo: upTo}
	}
	first := open("g-aaaaaaaa", 60)
	gap := verdict.Reason{State: verdict.Incomplete, Code: hostverify.ReportsMissing}
	for name, c := range map[string]struct {
		verdict verdict.Verdict
		text    string
		tone    term.Tone
		lines   int
		exit    int
	}{
		"nothing is open":       {verdict.Of(), "verified", term.Good, 0, 0},
		"a grant on two hosts":  {verdict.Of(first, first), "verified up to 00:01; 1 grant is still open", term.Normal, 0, 0},
		"two grants":            {verdict.Of(first, open("g-bbbbbbbb", 60)), "verified up to 00:01; 2 grants are still open", term.Normal, 0, 0},
		"a break-glass session": {verdict.Of(open("", 60)), "verified up to 00:01", term.Normal, 1, 0},
		"a gap as well":         {verdict.Of(first, gap), "incomplete", term.Waiting, 1, 8},
		"a silent host as well": {verdict.Of(first, open(first.Grant, 0)), "incomplete", term.Waiting, 1, 8},
		"a failure as well":     {verdict.Of(first).And(verdict.Verdict{}), "FAILED", term.Danger, 0, 1},
	} {
		got := headlineOf(c.verdict, func(at statement.Time) string { return at.Std().Format("15:04") })
		if lines := ReasonLines(c.verdict); got.Text != c.text || got.Tone != c.tone || len(lines) != c.lines {
			t.Errorf("%s: %+v, %q", name, got, lines)
		}
		if exit := cli.ExitCode(VerdictError(c.verdict, false)); exit != c.exit {
			t.Errorf("%s: exit code %d, want %d", name, exit, c.exit)
		}
	}
}
