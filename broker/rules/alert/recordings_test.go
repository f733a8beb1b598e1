package alert

import (
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func keepRecordings(days statement.Seconds) func(*policy.Document) {
	return func(doc *policy.Document) {
		doc.Recordings = &policy.Recordings{Recipients: []policy.Recipient{policy.Recipient("age1" + strings.Repeat("q", 58))},
			Keep: days * statement.Day}
	}
}

func (r *testLog) reportRecording(host statement.HostName, grant broker.GrantID, anchor statement.Anchor) {
	r.Report(host, statement.Report{What: statement.SessionRecorded, Grant: string(grant), Session: "s-1", Account: "root",
		Anchor: &anchor, Why: "the spool is full"})
}

func TestRecordingGapsRaiseOneOpenAlertPerGrant(t *testing.T) {
	r := newTestLog(t, keepRecordings(400))
	g := r.request(office)
	r.Open(g, "bob")
	want := func(n int, after string) []Alert {
		t.Helper()
		got := r.alerts(policy.RecordingGap)
		if len(got) != n {
			t.Fatalf("after %s: want %d alerts, got %+v", after, n, got)
		}
		return got
	}
	r.reportRecording("db1", g.ID, statement.Anchor{ID: "a", Pieces: 1, Gaps: 1})
	r.reportRecording("db1", g.ID, statement.Anchor{ID: "a", Pieces: 2, Gaps: 2})
	r.reportRecording("db1", g.ID, statement.Anchor{ID: "b"})
	first := want(1, "three gaps")[0]
	if first.Person != "alice" || first.Next != "pim-ssh show "+string(g.ID) {
		t.Errorf("%+v", first)
	}
	r.acknowledge("frank", first)
	r.reportRecording("db1", g.ID, statement.Anchor{ID: "a", Pieces: 3, Gaps: 2})
	want(1, "an anchor with no new gap")
	r.reportRecording("db1", g.ID, statement.Anchor{ID: "a", Pieces: 4, Gaps: 3})
	want(2, "a new gap")

	r.reportRecording("web1", g.ID, statement.Anchor{ID: "c"})
	r.reportRecording("web1", "g-unknown", statement.Anchor{ID: "d"})
	if got := want(3, "a host named grants that are not its own")[2]; got.Person != "" ||
		!strings.Contains(got.Text, "web1 could not record session s-1 as root") {
		t.Errorf("%+v", got)
	}
	r.Now += day
	r.reportRecording("web1", "", statement.Anchor{ID: "e"})
	want(4, "a day")
}
