//go:build root && slow

package sudorequest

import (
	"os"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// pim-record tries to reach the agent for ten seconds.
func TestLauncherRunsNothingWithoutAnAgent(t *testing.T) {
	h := newCommandHost(t, policy.RecordNone, "echo ran")
	must(t, os.Remove(h.asks))
	h.launch(statement.CommandStart).want(t, outcome{statement.ExitNotRun, "", "pim-hostd did not answer"})
}
