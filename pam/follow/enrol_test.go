//go:build root

package follow

import (
	"crypto/rand"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

func TestHostWithRefusedEnrolmentAcceptsNewToken(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, d)
	b := hosttest.NewScriptedBroker(t, d, d.BrokerKey)
	b.Refuse(statement.KindEnrolment, 403)
	s := startFollower(m, b)
	wait.For(t, "the refusal", func() bool { return len(s.disconnected()) > 0 })
	if cure := s.disconnected()[0].Next; !strings.Contains(cure, "on this host: pim-hostd join") {
		t.Errorf("the cure is %q", cure)
	}
	s.stop()
	m.WriteAgentFile([]byte("{}"), "enforce.json")
	if _, err := m.AgentDir().Enrol(d.HostToken("db2", nil), hosttest.MachineID, statement.Ed25519, rand.Reader); err != nil {
		t.Fatal(err)
	}
	if !m.AgentDir().Has("enforce.json") || m.AgentDir().MayEnrolAgain() {
		t.Error("enforce.json is gone, or the refusal counts for the new token too")
	}
	b.Refuse(statement.KindEnrolment, 0)
	s = startFollower(m, b)
	wait.For(t, "the new enrolment", func() bool { return s.agentDir.Has(storage.EnrolledFile) })
	if s.ledger.Host().Name != "db2" {
		t.Errorf("the host is %s", s.ledger.Host().Name)
	}
}

func TestHostEnrolsItselfOnce(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, d)
	b := hosttest.NewScriptedBroker(t, d, d.BrokerKey)
	b.Refuse(statement.KindEnrolment, 503)
	s := startFollower(m, b)
	wait.For(t, "a try that failed", func() bool { return strings.Contains(m.Log.String(), "not connected") })
	b.Refuse(statement.KindEnrolment, 0)
	wait.For(t, "a watch", func() bool { return b.Watches() == 1 })
	b.Lines <- nil // the stream breaks, and the host comes again
	wait.For(t, "another watch", func() bool { return b.Watches() == 2 })
	if kinds := b.Kinds(); len(kinds) != 1 || kinds[0] != statement.KindEnrolment {
		t.Fatalf("posted %v", kinds)
	}
	_, shown := b.Watch(0)
	body := b.Posted()[0].Body.(statement.Enrolment)
	if body.Host != "db1" || body.MachineID != hosttest.MachineID || shown != body.Identity ||
		b.Posted()[0].Signers[1].Key != body.Identity {
		t.Errorf("%+v by %v, TLS key %s", body, b.Posted()[0].Signers, shown)
	}
	if s.ledger.Host().Name != "db1" {
		t.Error("host is ", s.ledger.Host())
	}
}
