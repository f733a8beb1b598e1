package summary_test

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// A machine honours a grant if its token is older than the request, even if it enrols later.
func TestHostReportIsAttributedToGrantOnlyIfGrantCoversHost(t *testing.T) {
	for tokenAge, want := range map[statement.Time]bool{30: true, -30: false} {
		d := brokertest.NewWithPools(t, func(*policy.Document) {})
		key := brokertest.Key(t)
		dossier := d.Dossier("alice", "web-deploy", "web1", 3600, brokertest.Key(t))
		g, err := broker.Prove(d.Chain, dossier)
		if err != nil {
			t.Fatal(err)
		}
		token := d.HostTokenBy("dave", d.Keys["dave"], "web1", map[string]string{"tier": "web"},
			func(token *statement.HostToken) { token.Created -= tokenAge })
		r := statement.Report{Head: d.Head(statement.KindReport, ""), Sequence: 1, What: statement.GrantEnded, Grant: string(g.ID),
			Service: "pim-hostd", At: brokertest.Now()}
		r.Host = "web1"
		report, err := statement.Sign(r, key)
		if err != nil {
			t.Fatal(err)
		}
		log := d.NewLog(brokertest.Now())
		follower := summary.NewFollower(d.Chain)
		log.Add(&event.RequestFiled{Request: g.Stem.Request(), Person: "alice", Role: g.Role, Proof: dossier.Request},
			&event.GrantOpened{By: g.Request, Grant: g}, &event.HostEnrolled{Host: "web1", Proof: d.Enrol(token, "web1", key, 0)},
			&event.HostReported{Host: "web1", Proof: report})
		var last summary.Event
		for _, e := range log.Events {
			last, _ = follower.Row(e)
		}
		if got := last.Request == g.Stem.Request(); got != want {
			t.Errorf("a token from %d s before the request: the report belongs to the grant: %v", int64(tokenAge), got)
		}
	}
}
