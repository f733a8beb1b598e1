package inprocess

import (
	"strings"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// This broker lists requests, but not everything else that may wait for a steward.
func TestInboxIsNotReportedEmptyIfPartFailsToLoad(t *testing.T) {
	o := startHostileBroker(t, realIdentity)
	o.filed = []statement.Proof{o.request("alice", func(*statement.Request) {})} // dave cannot decide it
	_, stderr, code := o.user("dave").Run("inbox")
	if code != 0 || !strings.Contains(stderr, "cannot list") || strings.Contains(stderr, "nothing is waiting") {
		t.Errorf("exit %d\n%s", code, stderr)
	}
}

func TestAnInboxWithAnInvalidBreakGlassReportIsNotCalledEmpty(t *testing.T) {
	o := startHostileBroker(t, realIdentity)
	o.filed = []statement.Proof{o.request("alice", func(*statement.Request) {})}
	o.breakglassSessions = []api.EntryView{{Index: 1, Host: "db1", Report: o.filed[0]}}
	_, stderr, code := o.user("frank").Run("inbox")
	if code != 0 || !strings.Contains(stderr, "invalid report") || strings.Contains(stderr, "nothing is waiting") {
		t.Errorf("exit %d\n%s", code, stderr)
	}
}
