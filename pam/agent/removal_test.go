package agent

import (
	"crypto/rand"
	"errors"
	"strings"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/health"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/spool"
)

// signRemoval returns dave's removal of the machine that this agent runs on.
func signRemoval(a *Agent, d *brokertest.Deployment, edit func(*statement.Removal)) statement.Proof {
	d.T.Helper()
	identity, err := spool.PublicKey(a.Identity)
	if err != nil {
		d.T.Fatal(err)
	}
	body := statement.Removal{Head: d.Head(statement.KindRemoval, "dave"), Name: "db1", Identity: identity,
		Why: "INC-50 its disk was stolen"}
	if edit != nil {
		edit(&body)
	}
	return d.Sign(body, body.Person)
}

// Alice works under a grant when the host learns that it was removed. Whatever hostile broker shows it anything
// afterwards, this agent and the next open nothing, and go on refusing.
func TestThreatRemovedHostStartsNothing(t *testing.T) {
	deployment := brokertest.New(t, addRoles)
	m := newMachine(t, deployment)
	m.Enforce()
	b := newScriptedBroker(t, deployment, deployment.BrokerKey)
	s := m.serveWithBroker(b)
	d, unseen := strictDossier(deployment), strictDossier(deployment)
	b.sendFrame(api.Frame{Dossier: &d})
	b.sendFrame(api.Frame{Index: at(7), Beat: statement.TimeOf(m.Clock.Wall())})
	hosttest.WaitFor(t, "the grant open", func() bool { return strings.Contains(m.Log.String(), "grant open") })
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	if got := sudo.Ask(s.pam, sudoAccount("alice")); !got.Allow {
		t.Fatalf("%+v\n%s", got, m.Log)
	}
	if got := sudo.Ask(s.pam, sudoOpen("alice", "postgres")); !got.Allow {
		t.Fatalf("%+v", got)
	}
	proof := signRemoval(s.Agent, deployment, nil)
	b.sendFrame(api.Frame{Removal: &proof})
	hosttest.WaitFor(t, "the session gone", sudo.IsDead)
	m.WaitPresent(d.Stem(), false)
	for _, when := range []string{"the agent that heard it", "the next one"} {
		if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); got.Allow ||
			!strings.Contains(got.Text, "no host of the deployment any more") {
			t.Errorf("%s: %+v", when, got)
		}
		status, err := health.ParseStatus(s.monitor().Status())
		if err != nil || !status.Removed || status.Granting || !strings.Contains(status.Why, "by dave") ||
			!strings.Contains(status.Why, "INC-50") {
			t.Errorf("%s: %+v, %v", when, status, err)
		}
		s.stop()
		m.StoreDossier(unseen) // as if a broker had shown it
		s = m.serve()
		if b.watches() != 1 {
			t.Errorf("%s: it listened again", when)
		}
	}
	if err := errors.Join(s.TakeDossier(d), s.TakeBeat(statement.TimeOf(m.Clock.Wall()))); err != nil {
		t.Fatal(err)
	}
	s.awaitRound(t.Context())
	m.WantPresent(d.Stem(), false)
	m.WantPresent(unseen.Stem(), false)
	if !strings.Contains(m.Log.String(), "pim-hostd release") || !strings.Contains(m.Log.String(), "pim-hostd enrol") {
		t.Errorf("the journal does not say what to do\n%s", m.Log)
	}
}

// When the host refuses a removal, it goes on to the next broker, and grants as before.
func TestThreatHostAcceptsOnlyValidRemovals(t *testing.T) {
	deployment := brokertest.New(t, addRoles)
	other := brokertest.New(t, addRoles)
	resigned := nextRevision(deployment, func(doc *policy.Document) { doc.Operators = []statement.Person{"carol"} })
	for sentence, c := range map[string]struct {
		edit  func(*statement.Removal)
		world *brokertest.Deployment
		later bool  // dave is no operator by now
		want  error // nil: it is taken
	}{
		"dave's":                           {nil, deployment, false, nil},
		"dave's, who was an operator then": {nil, deployment, true, nil},
		"mallory's": {func(r *statement.Removal) { r.Person = "mallory" }, deployment, false,
			ledger.ErrInvalidRemoval},
		"carol's, who is an operator only now": {func(r *statement.Removal) { r.Person = "carol" }, deployment, true,
			ledger.ErrInvalidRemoval},
		"another deployment's": {nil, other, false, ledger.ErrInvalidRemoval},
		"one of another machine": {func(r *statement.Removal) {
			r.Name = "web1"
			r.Identity = deployment.Chain.Current().Brokers["b1"].Identity
		}, deployment, false, ledger.ErrInvalidRemoval},
		"one of the machine that had its name": {func(r *statement.Removal) {
			r.Identity = deployment.Chain.Current().Brokers["b1"].Identity
		}, deployment, false, ledger.ErrInvalidRemoval},
		"one under a policy not heard of": {func(r *statement.Removal) { r.Policy.Revision = 9 }, deployment, false,
			ledger.ErrStartOver},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := newMachine(t, deployment)
			a := m.startAgent()
			if c.later {
				if err := a.TakePolicy(resigned.Proofs()[1]); err != nil {
					t.Fatal(err)
				}
			}
			err := a.TakeRemoval(signRemoval(a, c.world, c.edit))
			_ = a.Close()
			taken := c.want == nil
			if again := m.startAgent(); taken != (again.Removed() != nil) || taken != (a.Removed() != nil) ||
				taken != a.RemovalStored {
				t.Errorf("%v: removed %v, after a restart %v", err, a.Removed(), again.Removed())
			}
			if !taken && !errors.Is(err, c.want) {
				t.Errorf("%v, want %v", err, c.want)
			}
			var after *uint64
			_ = a.PrepareReconnect(err, &after)
			if skips := errors.Is(err, ledger.ErrInvalidRemoval); skips != (a.Skip == 1) {
				t.Errorf("%v: brokers passed over: %d", err, a.Skip)
			}
		})
	}
}

// A torn removal still counts. A removal from before the machine's new enrolment does not.
func TestATornRemovalStillCounts(t *testing.T) {
	d := brokertest.New(t, addRoles)
	m := newMachine(t, d)
	a := m.startAgent()
	proof := signRemoval(a, d, nil)
	_ = a.Close()
	writeSpoolFile(t, m.Spool(), encode(t, proof)[:40], spool.RemovalFile)
	a = m.startAgent()
	if a.Removed() == nil {
		t.Error("it is a host again")
	}
	_ = a.Close()
	if _, err := m.Spool().Enrol(d.HostToken("db1", map[string]string{"tier": "db"}), HashMachineID("m1"),
		rand.Reader); err != nil {
		t.Fatal(err)
	}
	writeSpoolFile(t, m.Spool(), encode(t, proof), spool.RemovalFile)
	if a = m.startAgent(); a.Removed() != nil {
		t.Errorf("enrolled anew: %v", a.Removed())
	}
}

// The machine becomes another host: ended grants stay ended, and the numbers of its reports begin again.
func TestARemovedMachineIsEnrolledAnew(t *testing.T) {
	deployment := brokertest.New(t, addRoles)
	m := newMachine(t, deployment)
	token := deployment.HostToken("db1", map[string]string{"tier": "db"})
	if _, err := m.Spool().Enrol(token, HashMachineID("m1"), rand.Reader); err == nil ||
		!strings.Contains(err.Error(), spool.EnrolmentFile) {
		t.Errorf("a host that no broker knows was enrolled again: %v", err)
	}
	if err := m.Spool().PutTime(spool.EnrolledFile, 1); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Spool().Enrol(token, HashMachineID("m1"), rand.Reader); err == nil ||
		!strings.Contains(err.Error(), "pim-ssh host remove db1 --why TEXT") {
		t.Errorf("a host that is one was enrolled again: %v", err)
	}
	a := m.startAgent()
	d := strictDossier(deployment)
	a.Reports.Refused("sudo", "alice", "", "no grant")
	a.Reports.Flush()
	if err := a.TakeDossier(d); err != nil {
		t.Fatal(err)
	}
	before, floor := a.Identity, a.Ledger.NewestTime
	if err := a.TakeRemoval(signRemoval(a, deployment, nil)); a.Removed() == nil {
		t.Fatal(err)
	}
	_ = a.Close()
	if _, err := m.Spool().Enrol([]byte("{}"), HashMachineID("m1"), rand.Reader); err == nil || !m.Spool().Removed() {
		t.Errorf("by no token: %v, removed %v", err, m.Spool().Removed())
	}
	if _, err := m.Spool().Enrol(token, HashMachineID("m1"), rand.Reader); err != nil {
		t.Fatal(err)
	}
	a = m.startAgent()
	if a.Removed() != nil || a.Identity.Equal(before) || a.Ledger.NewestTime < floor ||
		a.Ledger.Facts().Contact.Wall != 0 {
		t.Errorf("removed: %v, the same identity: %v", a.Removed(), a.Identity.Equal(before))
	}
	if next, err := a.Spool.NextSequence(1); next != 1 || err != nil {
		t.Errorf("its next report is number %d, %v", next, err)
	}
	if err := a.TakeDossier(d); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.WantPresent(d.Stem(), false)
}
