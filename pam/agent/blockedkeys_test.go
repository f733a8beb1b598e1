package agent

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/watch"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/hosttest"
)

// The broker shows a block, and does not end the grant that the key approved: it lies, or it was restored.
func TestThreatGrantOfABlockedKeyStartsNothing(t *testing.T) {
	deployment := brokertest.New(t, hosttest.AddRoles)
	m := newMachine(t, deployment)
	m.Enforce()
	b := hosttest.NewScriptedBroker(t, deployment, deployment.BrokerKey)
	s := m.serveWithBroker(b)
	d := hosttest.StrictDossier(deployment)
	send := func(by, of statement.Person) {
		key := deployment.Chain.Current().People[of].Keys[0]
		proof := deployment.Sign(statement.Block{Head: deployment.Head(statement.KindBlock, by), Of: of,
			Keys: []statement.Key{key}, Why: "INC-51"}, by)
		b.SendFrame(watch.Frame{Blocks: &watch.BlocksFrame{Keys: []watch.KeyStatement{{Key: key, Proof: proof}}}})
	}
	send("mallory", "alice") // it counts for nothing, and holds up no frame
	b.SendFrame(watch.Frame{Dossier: &d})
	b.SendFrame(watch.Frame{Index: hosttest.Index(7), Beat: statement.TimeOf(m.Clock.Wall())})
	hosttest.WaitFor(t, "the grant open", func() bool { return strings.Contains(m.Log.String(), "grant open") })
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); !got.Allow {
		t.Fatalf("%+v\n%s", got, m.Log)
	}
	send("dave", "bob")
	list := filepath.Join(m.Dir, "blocked-keys")
	hosttest.WaitFor(t, "the list", func() bool { _, err := os.Stat(list); return err == nil })
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); got.Allow ||
		!strings.Contains(got.Text, "of bob, which is blocked") {
		t.Errorf("%+v", got)
	}
	contact := s.Snapshot().Contact
	m.Clock.Pass(time.Second) // two beats in one second can give the same contact
	b.SendBeat(m.Machine, 8)  // it is read after the write that made the list
	hosttest.WaitFor(t, "the next beat", func() bool { return s.Snapshot().Contact != contact })
	if err := os.Remove(list); err != nil {
		t.Fatal(err)
	}
	hosttest.WaitFor(t, "the repair in the host's state", func() bool {
		return slices.ContainsFunc(s.ledger.Warnings(), func(f finding.Finding) bool { return f.Where == list })
	})
}
