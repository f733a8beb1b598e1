package agent

import (
	"crypto/rand"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/spool"
)

func TestANewEnrolmentKeepsTheNewerPolicy(t *testing.T) {
	d, other := brokertest.New(t, nil), brokertest.New(t, nil)
	first := d.Chain
	expiringIn := func(days statement.Time) policy.Chain {
		return nextRevision(d, func(doc *policy.Document) { doc.Expires = brokertest.Now() + days*24*3600 })
	}
	second, fork := expiringIn(80), expiringIn(70)
	d.Chain = second
	third := expiringIn(60)
	for sentence, c := range map[string]struct {
		of          *brokertest.Deployment
		token, want policy.Chain
	}{
		"an older token":           {d, first, second},
		"a newer token":            {d, third, third},
		"the other side of a fork": {d, fork, fork},
		"another deployment":       {other, other.Chain, other.Chain},
	} {
		t.Run(sentence, func(t *testing.T) {
			d.Chain = first
			m := newMachine(t, d)
			a := m.startAgent()
			if err := a.TakePolicy(second.Proofs()[1]); err != nil {
				t.Fatal(err)
			}
			if err := a.TakeRemoval(signRemoval(a, d, nil)); a.Removed() == nil {
				t.Fatal(err)
			}
			_ = a.Close()
			c.of.Chain = c.token
			if _, err := m.Spool().Enrol(c.of.HostToken("db2", nil), HashMachineID("m1"), rand.Reader); err != nil {
				t.Fatal(err)
			}
			if got := loadSpool(t, m.Spool()); got.Chain.Ref() != c.want.Ref() || got.Halt != nil {
				t.Errorf("the agent has %v, want %v; halted by %v", got.Chain.Ref(), c.want.Ref(), got.Halt)
			}
			if got, _, err := m.Spool().Policy(); err != nil || got.Ref() != c.want.Ref() {
				t.Errorf("enforce has %v, want %v; %v", got.Ref(), c.want.Ref(), err)
			}
		})
	}
}

func TestANewEnrolmentKeepsARestoreThatIsNewerThanItsToken(t *testing.T) {
	d := brokertest.New(t, nil)
	d.TokenAge = 300
	for age, kept := range map[statement.Time]bool{0: true, 600: false} {
		m := newMachine(t, d)
		token := d.HostToken("db2", nil)
		proof := signRestore(d, func(r *statement.Restore) { r.Created -= age })
		writeSpoolFile(t, m.Spool(), encode(t, proof), spool.EpochFile)
		writeSpoolFile(t, m.Spool(), nil, spool.UnknownHostFile)
		if _, err := m.Spool().Enrol(token, HashMachineID("m1"), rand.Reader); err != nil {
			t.Fatal(err)
		}
		if c := loadSpool(t, m.Spool()); c.Epoch.IsZero() == kept || c.EpochError != nil {
			t.Errorf("a restore of %d s ago: epoch %d, %v", age, c.Epoch.Epoch, c.EpochError)
		}
	}
}

func TestAHostWhoseEnrolmentIsRefusedTakesANewToken(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	b := newScriptedBroker(t, d, d.BrokerKey)
	b.refuse[statement.KindEnrolment] = 403
	s := m.serveWithBroker(b)
	hosttest.WaitFor(t, "the refusal", func() bool { return len(s.Disconnected()) > 0 })
	if cure := s.Disconnected()[0].Next; !strings.Contains(cure, "here: pim-hostd enrol") {
		t.Errorf("the cure is %q", cure)
	}
	s.stop()
	writeSpoolFile(t, m.Spool(), []byte("{}"), "enforce.json")
	if _, err := m.Spool().Enrol(d.HostToken("db2", nil), HashMachineID("m1"), rand.Reader); err != nil {
		t.Fatal(err)
	}
	if !m.Spool().Has("enforce.json") || m.Spool().MayEnrolAgain() {
		t.Error("enforce.json is gone, or the refusal counts for the new token too")
	}
	b.mu.Lock()
	delete(b.refuse, statement.KindEnrolment)
	b.mu.Unlock()
	s = m.serveWithBroker(b)
	hosttest.WaitFor(t, "the new enrolment", func() bool { return s.Spool.Has(spool.EnrolledFile) })
	if s.Host().Name != "db2" {
		t.Errorf("the host is %s", s.Host().Name)
	}
}
