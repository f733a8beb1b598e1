//go:build root

package agent

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
)

// endReports returns the reports of ended grants that the broker has received, keyed by grant.
func endReports(b *hosttest.ScriptedBroker) map[string]statement.Report {
	found := map[string]statement.Report{}
	for _, r := range b.Reports() {
		if r.What == statement.GrantEnded {
			found[r.Grant] = r
		}
	}
	return found
}

// The host reports each end at once, with the number of sessions that ended, also when that is 0.
func TestHostReportsEachGrantEndOnce(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	m.Enforce()
	b := hosttest.NewScriptedBroker(t, deployment, deployment.BrokerKey)
	s := m.serveWithBroker(b)
	wait.For(t, "the stream", func() bool { return b.Watches() > 0 })
	b.SendFrame(watch.Frame{Index: hosttest.Index(1), Beat: brokertest.Now(), Rules: 4})
	runs := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	idle := deployment.Dossier("erin", "db-admin", "db1", 600, brokertest.Key(t), "gwen")
	unseen := deployment.Dossier("erin", "db-admin", "db1", 700, brokertest.Key(t), "gwen")
	b.SendFrame(watch.Frame{Index: hosttest.Index(2), Dossier: &runs})
	b.SendFrame(watch.Frame{Index: hosttest.Index(3), Dossier: &idle})
	m.WaitPresent(runs.Stem(), true)
	m.WaitPresent(idle.Stem(), true)
	s.settle()
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	if got := sudo.Ask(s.pam, sudoAccount("alice")); !got.Allow {
		t.Fatal(m.Log)
	}
	sudo.BeginSession("postgres")
	for i, d := range []broker.Dossier{runs, idle, unseen} {
		b.SendFrame(watch.Frame{Index: hosttest.Index(uint64(4 + i)),
			Ended: &watch.EndedFrame{Request: d.Request.Hash(), How: broker.EndedByRevoke, At: brokertest.Now()}})
	}
	wait.For(t, "three acknowledgements", func() bool { return len(endReports(b)) == 3 })
	for grant, want := range map[string]int{string(runs.Stem().Grant()): 1, string(idle.Stem().Grant()): 0,
		string(unseen.Stem().Grant()): 0} {
		if got := endReports(b)[grant]; got.Sessions != want || got.Processes != want || got.Why != "revoked" {
			t.Errorf("%s: %d sessions, %d processes, %s: want %d of each, revoked", grant, got.Sessions, got.Processes,
				got.Why, want)
		}
	}
	s.stop()
	m.serveAgent(m.startAgent()).settle()
	wait.For(t, "the stream again", func() bool { return b.Watches() > 1 })
	if n := len(endReports(b)); n != 3 {
		t.Errorf("%d ends after a restart", n)
	}
}
