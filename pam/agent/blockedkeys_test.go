//go:build root

package agent

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
)

// The broker shows a block, and does not end the grant that the key approved: it lies, or it was restored.
func TestThreat_GrantApprovedByBlockedKeyAllowsNoNewSessions(t *testing.T) {
	deployment := brokertest.New(t, hosttest.AddRoles)
	m := newMachine(t, deployment)
	m.Enforce()
	b := hosttest.NewScriptedBroker(t, deployment, deployment.BrokerKey)
	s := m.serveWithBroker(b)
	d := hosttest.StrictGrant(deployment)
	send := func(by, of statement.Person) {
		key := deployment.Chain.Current().People[of].Keys[0]
		proof := deployment.Sign(statement.Block{Head: deployment.Head(statement.KindBlock, by), Of: of,
			Keys: []statement.Key{key}, Why: "INC-51"}, by)
		b.SendFrame(watch.Frame{Blocks: &watch.BlocksFrame{Keys: []watch.KeyStatement{{Key: key, Proof: proof}}}})
	}
	send("mallory", "alice") // it counts for nothing, and holds up no frame
	b.SendFrame(watch.Frame{Dossier: &d})
	b.SendFrame(watch.Frame{Index: hosttest.Index(7), Beat: statement.TimeOf(m.Clock.Wall())})
	wait.For(t, "the grant open", func() bool { return strings.Contains(m.Log.String(), "grant open") })
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); !got.Allow {
		t.Fatalf("%+v\n%s", got, m.Log)
	}
	send("dave", "bob")
	list := filepath.Join(m.Dir, "blocked-keys")
	wait.For(t, "the list", func() bool { _, err := os.Stat(list); return err == nil })
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); got.Allow ||
		!strings.Contains(got.Text, "of bob, which is blocked") {
		t.Errorf("%+v", got)
	}
	contact := s.Snapshot().Contact
	m.Clock.Pass(time.Second) // two beats in one second can give the same contact
	b.SendBeat(m.Machine, 8)  // it is read after the write that made the list
	wait.For(t, "the next beat", func() bool { return s.Snapshot().Contact != contact })
	if err := os.Remove(list); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the repair in the host's state", func() bool {
		return slices.ContainsFunc(s.ledger.Warnings(), func(f finding.Finding) bool { return f.Where == list })
	})
}

// block sends the agent dave's block of a user's first key.
func (a *testAgent) block(d *brokertest.Deployment, of statement.Person) {
	d.T.Helper()
	key := d.Chain.Current().People[of].Keys[0]
	proof := d.Sign(statement.Block{Head: d.Head(statement.KindBlock, "dave"), Of: of, Keys: []statement.Key{key},
		Why: "INC-51"}, "dave")
	frame := watch.BlocksFrame{Keys: []watch.KeyStatement{{Key: key, Proof: proof}}}
	if err := a.take(watch.Frame{Blocks: &frame}); err != nil {
		d.T.Fatal(err)
	}
}

func TestSudoStillWorksUnderOtherGrantWhenOneApproverKeyIsBlocked(t *testing.T) {
	x := newGrantHost(t, nil)
	root := x.deployment.Dossier("alice", "root", "db1", 1200, brokertest.Key(t), "bob", "carol")
	x.takeGrants(root)
	x.block(x.deployment, "carol")
	x.settle()
	if _, hasRules, _ := x.m.Present(root.Stem()); hasRules {
		t.Error("sudo still reads the rules that carol approved")
	}
	x.startSudoRun("alice", hosttest.AliceUID)
}

func TestExtensionApprovedByBlockedKeyIsIgnored(t *testing.T) {
	x := newGrantHost(t, nil)
	x.block(x.deployment, "carol")
	x.takeGrants(x.deployment.Extension(x.first, 600, brokertest.Key(t), nil, "carol"))
	if left := x.secondsLeftFor("alice"); left > 600 {
		t.Errorf("a new run has %d s", left)
	}
}

func TestExtensionApprovedByBlockedKeyIsIgnoredAfterItsStartTime(t *testing.T) {
	x := newGrantHost(t, nil)
	x.block(x.deployment, "carol")
	overlap := func(r *statement.Request) { r.At = r.At.Add(-300) }
	x.takeGrants(x.deployment.Extension(x.first, 600, brokertest.Key(t), overlap, "carol"))
	x.passSeconds(301)
	x.settle() // the first round might have opened the extension, and only this one moves the timers
	if left := x.secondsLeftFor("alice"); left > 300 {
		t.Errorf("a new run has %d s", left)
	}
}

func TestBlockingKeyRemovesUnixGroupsOfItsGrant(t *testing.T) {
	d := newDeploymentWithGroups(t, nil, "www")
	m := newMachine(t, d)
	m.Enforce()
	m.StoreGrant(d.Dossier("alice", "web-deploy", "db1", 600, brokertest.Key(t)))
	a := m.startAgent()
	if err := a.takeBeat(a.clock.Now()); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.wantMembers("before the block", "alice:www")
	a.block(d, "alice")
	a.reconcile(t.Context())
	m.wantMembers("after it")
}
