//go:build root

package ledger

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
)

func withTier(tier string) func(*policy.Document) {
	return func(doc *policy.Document) {
		doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{"db1"}, Labels: map[string]string{"tier": tier}}}
		doc.V = policy.Version
	}
}

func (l *testLedger) wantTier(t *testing.T, want string) {
	t.Helper()
	if got := l.Host().Labels["tier"]; got != want {
		t.Fatalf("the host has tier=%s, want %s", got, want)
	}
}

func TestAHostThatHasSeenItsNewLabelsRefusesTheOldOnes(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, deployment)
	d := hosttest.DBAdminGrant("alice", "db1")(deployment)
	revisions := hosttest.NextRevision(deployment, withTier("web")).Proofs()
	send := func(l *testLedger, frames ...watch.Frame) {
		t.Helper()
		for _, frame := range frames {
			if err := l.NewStream(false, nil).Take(frame); err != nil {
				t.Fatal(err)
			}
		}
	}
	isLive := func(l *testLedger) bool {
		g, _ := l.Lookup(d.Stem())
		return g.Refused == nil && g.LiveOn(l.Host(), brokertest.Now()) == nil
	}

	l := openLedger(m)
	send(l, watch.Frame{Dossier: &d})
	if !isLive(l) {
		t.Fatal("the grant does not work under the old labels")
	}
	send(l, watch.Frame{Policy: &revisions[1]})
	for range 2 { // the second time after a restart
		send(l, watch.Frame{Policy: &revisions[0]}, watch.Frame{Dossier: &d})
		l.wantTier(t, "web")
		if isLive(l) {
			t.Fatal("a grant for the old labels works")
		}
		l = l.reopen()
	}
	if _, host, err := m.AgentDir().Policy(); err != nil || host.Labels["tier"] != "web" {
		t.Errorf("enforce would use the labels %v (%v)", host.Labels, err)
	}
}

func TestAnOperatorsKeyCannotChangeAHostsLabels(t *testing.T) {
	deployment := brokertest.New(t, func(doc *policy.Document) { doc.Operators = []statement.Person{"dave", "erin"} })
	l := openLedger(hosttest.NewMachine(t, deployment))
	byOperator := deployment.SignPolicy(deployment.NextPolicy(withTier("web")), "erin")
	if err := l.NewStream(false, nil).Take(watch.Frame{Policy: &byOperator}); err != nil {
		t.Fatal(err)
	}
	l.wantTier(t, "db")
}
