//go:build root

package agent

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/doctor/health"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

// serveWithBroker starts an agent that connects to the given broker.
func (m *machine) serveWithBroker(b *hosttest.ScriptedBroker) *serving {
	m.T.Helper()
	m.brokerAddress = b.Address()
	return m.serve()
}

func TestAgentActivatesAndRevokesGrantsFromBrokerStream(t *testing.T) {
	deployment := brokertest.New(t, hosttest.AddRoles)
	m := newMachine(t, deployment)
	m.Enforce()
	b := hosttest.NewScriptedBroker(t, deployment, deployment.BrokerKey)
	s := m.serveWithBroker(b)
	d := hosttest.StrictGrant(deployment)
	stem := d.Stem()
	b.SendFrame(watch.Frame{Policy: &deployment.Chain.Proofs()[0]})
	b.SendFrame(watch.Frame{Dossier: &d})
	b.SendFrame(watch.Frame{Index: hosttest.Index(7), Beat: statement.TimeOf(m.Clock.Wall())})
	wait.For(t, "the grant open", func() bool { return strings.Contains(m.Log.String(), "grant open") })
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	if got := sudo.Ask(s.pam, sudoAccount("alice")); !got.Allow {
		t.Fatalf("%+v\n%s", got, m.Log)
	}
	if got := sudo.Ask(s.pam, sudoOpen("alice", "postgres")); !got.Allow {
		t.Fatalf("%+v", got)
	}
	m.Clock.Pass(16 * time.Second) // strict, and no beat for longer than three
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); got.Allow ||
		!strings.Contains(got.Text, "last reached a broker") {
		t.Errorf("stale: %+v", got)
	}
	b.SendFrame(watch.Frame{Index: hosttest.Index(7), Beat: statement.TimeOf(m.Clock.Wall())})
	wait.For(t, "a start under a fresh word", func() bool {
		return hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")).Allow
	})
	b.SendFrame(watch.Frame{Index: hosttest.Index(8), Ended: &watch.EndedFrame{Request: d.Request.Hash(), How: broker.EndedByRevoke,
		At: brokertest.Now()}})
	wait.For(t, "the session gone", sudo.IsDead)
	m.WaitPresent(stem, false)
	wait.For(t, "opened and closed reported", func() bool {
		var what []string
		for _, o := range b.Reports() {
			if o.Service == "sudo" || o.Service == "sshd" {
				what = append(what, string(o.What))
			}
		}
		return strings.HasPrefix(strings.Join(what, " "), "opened refused closed")
	})
	for i, o := range b.Reports() {
		if o.Sequence != uint64(i+1) {
			t.Errorf("report %d has sequence %d", i, o.Sequence)
		}
	}
}

func TestReportsAreQueuedUntilBrokerAcceptsThem(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	b := hosttest.NewScriptedBroker(t, d, d.BrokerKey)
	b.Refuse(statement.KindReport, 503)
	s := m.serveWithBroker(b)
	hosttest.NewCaller(t, hosttest.ErinUID, 0).Ask(s.pam, sudoAccount("erin"))
	wait.For(t, "a report that waits", func() bool { return strings.Contains(m.Log.String(), "cannot send reports") })
	b.Refuse(statement.KindReport, 403)
	s.reporter.Flush() // which ends the pause
	wait.For(t, "the report set aside", func() bool { return m.CountFiles(storage.AsideDir) == 1 })
	b.Refuse(statement.KindReport, 0)
	hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice"))
	wait.For(t, "the next one taken", func() bool { r := b.Reports(); return len(r) == 1 && r[0].Sequence == 2 })
}

// A hostile broker may send anything: none of it may open anything or stop the agent, and all of it is logged.
func TestCompromisedBrokerCannotGrantAccessOrCrashTheAgent(t *testing.T) {
	t.Parallel()
	for sentence, c := range map[string]struct {
		say  func(deployment *brokertest.Deployment, b *hosttest.ScriptedBroker)
		said string
	}{
		"a grant nobody approved": {func(deployment *brokertest.Deployment, b *hosttest.ScriptedBroker) {
			d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(deployment.T))
			b.SendFrame(watch.Frame{Index: hosttest.Index(1), Dossier: &d})
		}, "grant cannot be used on this host"},
		"another deployment's policy": {func(deployment *brokertest.Deployment, b *hosttest.ScriptedBroker) {
			b.SendFrame(watch.Frame{Index: hosttest.Index(1), Policy: &brokertest.New(deployment.T, nil).Chain.Proofs()[0]})
		}, "policy revision refused"},
		"a policy mallory signed": {func(deployment *brokertest.Deployment, b *hosttest.ScriptedBroker) {
			doc := deployment.Chain.Next(*deployment.Chain.Current(), brokertest.Now()+3600)
			b.SendFrame(watch.Frame{Index: hosttest.Index(1), Policy: proofOf(deployment.SignPolicy(doc, "mallory"))})
		}, "policy revision refused"},
		"a policy that skips one": {func(deployment *brokertest.Deployment, b *hosttest.ScriptedBroker) {
			doc := deployment.Chain.Next(*deployment.Chain.Current(), brokertest.Now()+3600)
			doc.Revision = 3
			b.SendFrame(watch.Frame{Index: hosttest.Index(1), Policy: proofOf(deployment.SignPolicy(doc, "dave"))})
		}, "policy revision refused"},
		"a fork": {func(deployment *brokertest.Deployment, b *hosttest.ScriptedBroker) {
			for _, who := range []statement.Person{"gwen", "bob"} {
				chain := hosttest.NextRevision(deployment, func(doc *policy.Document) {
					doc.Operators = []statement.Person{who}
				})
				b.SendFrame(watch.Frame{Index: hosttest.Index(1), Policy: proofOf(chain.Proofs()[1])})
			}
		}, "GRANTING HAS STOPPED"},
		"no frame at all": {func(_ *brokertest.Deployment, b *hosttest.ScriptedBroker) {
			b.Lines <- []byte(`{"open":"sesame"}`)
		},
			"skipped an update"},
		"a beat from next year": {func(deployment *brokertest.Deployment, b *hosttest.ScriptedBroker) {
			b.SendFrame(watch.Frame{Index: hosttest.Index(1), Beat: brokertest.Now() + 365*24*3600})
		}, "clock"},
	} {
		t.Run(sentence, func(t *testing.T) {
			deployment := brokertest.New(t, nil)
			m := newMachine(t, deployment)
			b := hosttest.NewScriptedBroker(t, deployment, deployment.BrokerKey)
			s := m.serveWithBroker(b)
			wait.For(t, "a watch", func() bool { return b.Watches() > 0 })
			c.say(deployment, b)
			wait.For(t, c.said, func() bool { return strings.Contains(m.Log.String(), c.said) })
			s.settle()
			if stems, err := m.Units.Stems(context.Background()); err != nil || len(stems) != 0 {
				t.Errorf("open: %v, %v", stems, err)
			}
			if strings.Contains(m.Log.String(), "broker last seen") {
				t.Error(m.Log)
			}
		})
	}
}

func proofOf(p statement.Proof) *statement.Proof { return &p }

// The agent follows a broker over TLS. A beat with a forked record does not count as contact, and the agent's reports
// carry the checkpoint that it knows.
func TestHeartbeatWithForkedAuditLogDoesNotCountAsBrokerContact(t *testing.T) {
	t.Parallel()
	deployment := brokertest.New(t, hosttest.AddRoles)
	m := newMachine(t, deployment)
	m.Enforce()
	b := hosttest.NewScriptedBroker(t, deployment, deployment.BrokerKey)
	b.AuditLog = hosttest.NewAuditLog(t, 700, 12)
	s := m.serveWithBroker(b)
	d := hosttest.StrictGrant(deployment)
	honest := hosttest.NewAuditLog(t, 300, hosttest.Unchanged)
	beat := func(text string) {
		b.SendFrame(watch.Frame{Index: hosttest.Index(7), Beat: statement.TimeOf(m.Clock.Wall()), Checkpoint: text})
	}
	b.SendFrame(watch.Frame{Dossier: &d})
	beat(honest.Signed(t, deployment, deployment.LogKey))
	wait.For(t, "the grant open", func() bool { return strings.Contains(m.Log.String(), "grant open") })
	wait.For(t, "a start", func() bool { return hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")).Allow })
	m.Clock.Pass(16 * time.Second)
	beat(b.AuditLog.Signed(t, deployment, deployment.LogKey))
	wait.For(t, "the fork told", func() bool {
		return strings.Contains(m.Log.String(), "A BROKER'S AUDIT LOG CONTRADICTS")
	})
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); got.Allow ||
		!strings.Contains(got.Text, "last reached a broker") {
		t.Errorf("under a forked broker's beat: %+v", got)
	}
	wait.For(t, "the fork reported", func() bool {
		return slices.ContainsFunc(b.Reports(), func(r statement.Report) bool {
			return r.What == statement.LogRefused && r.Log == honest.Head && strings.Contains(r.Why, "broker b1")
		})
	})
	beat(honest.Signed(t, deployment, deployment.LogKey))
	wait.For(t, "a start under an honest beat", func() bool {
		return hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")).Allow
	})
}

// Alice works under a grant when the host learns that the brokers were restored.
func TestBrokerRestoreEndsEverySessionOnHost(t *testing.T) {
	t.Parallel()
	deployment := brokertest.New(t, hosttest.AddRoles)
	m := newMachine(t, deployment)
	m.Enforce()
	b := hosttest.NewScriptedBroker(t, deployment, deployment.BrokerKey)
	b.AuditLog = hosttest.NewAuditLog(t, 230, hosttest.Unchanged)
	s := m.serveWithBroker(b)
	d := hosttest.StrictGrant(deployment)
	beat := func(index uint64) {
		b.SendFrame(watch.Frame{Index: hosttest.Index(index), Beat: statement.TimeOf(m.Clock.Wall()),
			Checkpoint: b.AuditLog.Signed(t, deployment, deployment.LogKey)})
	}
	b.SendFrame(watch.Frame{Dossier: &d})
	beat(229)
	wait.For(t, "the grant open", func() bool { return strings.Contains(m.Log.String(), "grant open") })
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	if got := sudo.Ask(s.pam, sudoAccount("alice")); !got.Allow {
		t.Fatalf("%+v\n%s", got, m.Log)
	}
	if got := sudo.Ask(s.pam, sudoOpen("alice", "postgres")); !got.Allow {
		t.Fatalf("%+v", got)
	}
	proof := hosttest.SignRestore(deployment, nil)
	b.SendFrame(watch.Frame{Restore: &proof})
	wait.For(t, "the session gone", sudo.IsDead)
	wait.For(t, "the whole list asked for", func() bool { return b.Watches() == 2 })
	if query, _ := b.Watch(1); query != "" {
		t.Errorf("it asked for %q", query)
	}
	b.SendFrame(watch.Frame{Restore: &proof})
	b.SendFrame(watch.Frame{Dossier: &d}) // by an owned broker
	beat(231)
	again := hosttest.GrantAfterRestore(deployment)
	b.SendFrame(watch.Frame{Index: hosttest.Index(232), Dossier: &again})
	wait.For(t, "what was granted afterwards", func() bool {
		return hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")).Allow
	})
	m.WantPresent(d.Stem(), false)
	if got, err := s.ledger.Proved(d.Stem()); err == nil {
		t.Errorf("the old grant is %+v", got)
	}
	wait.For(t, "a report of the new epoch", func() bool {
		return slices.ContainsFunc(b.Reports(), func(r statement.Report) bool { return r.Epoch == 1 })
	})
}

// Alice works under a grant when the host learns that it was removed. Whatever hostile broker shows it anything
// afterwards, this agent and the next open nothing, and go on refusing.
func TestThreat_RemovedHostEndsSessionsAndRefusesAllGrants(t *testing.T) {
	deployment := brokertest.New(t, hosttest.AddRoles)
	m := newMachine(t, deployment)
	m.Enforce()
	b := hosttest.NewScriptedBroker(t, deployment, deployment.BrokerKey)
	s := m.serveWithBroker(b)
	d := hosttest.StrictGrant(deployment)
	unseen := hosttest.StrictGrant(deployment)
	b.SendFrame(watch.Frame{Dossier: &d})
	b.SendFrame(watch.Frame{Index: hosttest.Index(7), Beat: statement.TimeOf(m.Clock.Wall())})
	wait.For(t, "the grant open", func() bool { return strings.Contains(m.Log.String(), "grant open") })
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	if got := sudo.Ask(s.pam, sudoAccount("alice")); !got.Allow {
		t.Fatalf("%+v\n%s", got, m.Log)
	}
	if got := sudo.Ask(s.pam, sudoOpen("alice", "postgres")); !got.Allow {
		t.Fatalf("%+v", got)
	}
	proof := hosttest.SignRemoval(s.ledger.Enrolment().Identity, deployment, nil)
	b.SendFrame(watch.Frame{Removal: &proof})
	wait.For(t, "the session gone", sudo.IsDead)
	m.WaitPresent(d.Stem(), false)
	for _, when := range []string{"the agent that heard it", "the next one"} {
		if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); got.Allow ||
			!strings.Contains(got.Text, "this machine was removed from the deployment") {
			t.Errorf("%s: %+v", when, got)
		}
		status, err := health.ParseStatus(s.monitor().Status())
		if err != nil || !status.Removed || status.Granting || !strings.Contains(status.Why, "by dave") ||
			!strings.Contains(status.Why, "INC-50") {
			t.Errorf("%s: %+v, %v", when, status, err)
		}
		s.stop()
		m.StoreGrant(unseen) // as if a broker had shown it
		s = m.serve()
		if b.Watches() != 1 {
			t.Errorf("%s: it listened again", when)
		}
	}
	if err := errors.Join(s.takeGrant(d), s.takeBeat(statement.TimeOf(m.Clock.Wall()))); err != nil {
		t.Fatal(err)
	}
	s.awaitRound(t.Context())
	m.WantPresent(d.Stem(), false)
	m.WantPresent(unseen.Stem(), false)
	if !strings.Contains(m.Log.String(), "pim-hostd release") || !strings.Contains(m.Log.String(), "pim-hostd join") {
		t.Errorf("the journal does not say what to do\n%s", m.Log)
	}
}
