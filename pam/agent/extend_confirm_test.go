//go:build root

package agent

import (
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// revoke --wait succeeds on the report of the extension, so the sessions of the expired grant must be gone by then.
func TestExtensionEndIsReportedOnlyAfterOriginalGrantsSessionsEnd(t *testing.T) {
	x := newGrantHost(t, nil)
	second := x.extension(x.first, nil)
	for second.Stem() > x.first.Stem() { // the loop goes by stems, and must reach the extension first
		second = x.extension(x.first, nil)
	}
	x.takeGrants(second)
	x.passSeconds(601)
	x.wantAlive(x.runs, true)
	x.takeGrantEnd(second, broker.EndedByRevoke)
	var ends []statement.Report
	wait.For(t, "both reports", func() bool {
		ends = slices.DeleteFunc(x.m.Reports(), func(r statement.Report) bool { return r.What != statement.GrantEnded })
		return len(ends) == 2
	})
	if ends[1].Grant != string(second.Stem().Grant()) {
		t.Errorf("the extension was confirmed first: %+v", ends)
	}
}
