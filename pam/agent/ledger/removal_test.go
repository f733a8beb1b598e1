//go:build root

package ledger

import (
	"crypto/rand"
	"errors"
	"reflect"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

// When the host refuses a removal, it goes on to the next broker, and grants as before.
func TestThreat_HostAcceptsOnlyValidlySignedRemovalOfItself(t *testing.T) {
	deployment := brokertest.New(t, hosttest.AddRoles)
	other := brokertest.New(t, hosttest.AddRoles)
	resigned := hosttest.NextRevision(deployment, func(doc *policy.Document) { doc.Operators = []statement.Person{"carol"} })
	for sentence, c := range map[string]struct {
		edit  func(*statement.Removal)
		world *brokertest.Deployment
		later bool  // dave is no operator by now
		want  error // nil: it is taken
	}{
		"dave's":                           {nil, deployment, false, nil},
		"dave's, who was an operator then": {nil, deployment, true, nil},
		"mallory's": {func(r *statement.Removal) { r.Person = "mallory" }, deployment, false,
			ErrInvalidRemoval},
		"carol's, who is an operator only now": {func(r *statement.Removal) { r.Person = "carol" }, deployment, true,
			ErrInvalidRemoval},
		"another deployment's": {nil, other, false, ErrInvalidRemoval},
		"one of another machine": {func(r *statement.Removal) {
			r.Name = "web1"
			r.Identity = deployment.Chain.Current().Brokers["b1"].Identity
		}, deployment, false, ErrInvalidRemoval},
		"one of the machine that had its name": {func(r *statement.Removal) {
			r.Identity = deployment.Chain.Current().Brokers["b1"].Identity
		}, deployment, false, ErrInvalidRemoval},
		"one under a policy not heard of": {func(r *statement.Removal) { r.Policy.Revision = 9 }, deployment, false,
			ErrStartOver},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := hosttest.NewMachine(t, deployment)
			a := openLedger(m)
			if c.later {
				if err := a.takePolicy(resigned.Proofs()[1]); err != nil {
					t.Fatal(err)
				}
			}
			err := a.takeRemoval(hosttest.SignRemoval(a.enrolment.Identity, c.world, c.edit))
			_ = a.Close()
			taken := c.want == nil
			if again := openLedger(m); taken != (again.Snapshot().Removed != nil) || taken != (a.Snapshot().Removed != nil) ||
				taken != a.ledger.IsRemoved() {
				t.Errorf("%v: removed %v, after a restart %v", err, a.Snapshot().Removed, again.Snapshot().Removed)
			}
			if !taken && !errors.Is(err, c.want) {
				t.Errorf("%v, want %v", err, c.want)
			}
		})
	}
}

// A torn removal still counts. A removal from before the machine's new enrolment does not.
func TestHostStaysRemovedIfRemovalFileIsTruncated(t *testing.T) {
	d := brokertest.New(t, hosttest.AddRoles)
	m := hosttest.NewMachine(t, d)
	a := openLedger(m)
	proof := hosttest.SignRemoval(a.enrolment.Identity, d, nil)
	_ = a.Close()
	m.WriteAgentFile(hosttest.Encode(t, proof)[:40], storage.RemovalFile)
	a = openLedger(m)
	if a.Snapshot().Removed == nil {
		t.Error("it is a host again")
	}
	_ = a.Close()
	if _, err := m.AgentDir().Enrol(d.HostToken("db1", map[string]string{"tier": "db"}), hosttest.MachineID, statement.Ed25519,
		rand.Reader); err != nil {
		t.Fatal(err)
	}
	m.WriteAgentFile(hosttest.Encode(t, proof), storage.RemovalFile)
	a = openLedger(m)
	if a.Snapshot().Removed != nil {
		t.Errorf("enrolled anew: %v", a.Snapshot().Removed)
	}
}

// The machine becomes another host: ended grants stay ended, and the numbers of its reports begin again.
func TestRemovedHostCanEnrolAgainWithNewIdentity(t *testing.T) {
	deployment := brokertest.New(t, hosttest.AddRoles)
	m := hosttest.NewMachine(t, deployment)
	token := deployment.HostToken("db1", map[string]string{"tier": "db"})
	if _, err := m.AgentDir().Enrol(token, hosttest.MachineID, statement.Ed25519, rand.Reader); broker.KindOf(err) != broker.Conflict {
		t.Errorf("a host that no broker knows was enrolled again: %v", err)
	}
	if err := m.AgentDir().PutTime(storage.EnrolledFile, 1); err != nil {
		t.Fatal(err)
	}
	if _, err := m.AgentDir().Enrol(token, hosttest.MachineID, statement.Ed25519, rand.Reader); broker.KindOf(err) != broker.Conflict {
		t.Errorf("a host that is one was enrolled again: %v", err)
	}
	a := openLedger(m)
	d := hosttest.StrictGrant(deployment)
	a.reporter.Refused("sudo", "alice", "", "no grant")
	a.reporter.Flush()
	if err := a.takeDossier(d); err != nil {
		t.Fatal(err)
	}
	before := a.enrolment.Identity
	floor := a.newestTime
	if err := a.takeRemoval(hosttest.SignRemoval(a.enrolment.Identity, deployment, nil)); a.Snapshot().Removed == nil {
		t.Fatal(err)
	}
	_ = a.Close()
	if _, err := m.AgentDir().Enrol([]byte("{}"), hosttest.MachineID, statement.Ed25519, rand.Reader); err == nil || !m.AgentDir().MayEnrolAgain() {
		t.Errorf("by no token: %v, removed %v", err, m.AgentDir().MayEnrolAgain())
	}
	if _, err := m.AgentDir().Enrol(token, hosttest.MachineID, statement.Ed25519, rand.Reader); err != nil {
		t.Fatal(err)
	}
	a = openLedger(m)
	same := reflect.DeepEqual(a.enrolment.Identity.Public(), before.Public())
	if a.Snapshot().Removed != nil || same || a.newestTime < floor ||
		a.Snapshot().Contact.Wall != 0 {
		t.Errorf("removed: %v, the same identity: %v", a.Snapshot().Removed, same)
	}
	if next := a.agentDir.NextSequence(1); next != 2 { // the refusal was never sent
		t.Errorf("its next report is number %d", next)
	}
	if err := a.takeDossier(d); err != nil {
		t.Fatal(err)
	}
	a.runLoop()
	a.wantOpens(d.Stem(), false)
}

func TestEnrollingAgainKeepsWhicheverPolicyIsNewer(t *testing.T) {
	d := brokertest.New(t, nil)
	other := brokertest.New(t, nil)
	first := d.Chain
	expiringIn := func(days statement.Time) policy.Chain {
		return hosttest.NextRevision(d, func(doc *policy.Document) { doc.Expires = brokertest.Now() + days*24*3600 })
	}
	second := expiringIn(80)
	fork := expiringIn(70)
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
			m := hosttest.NewMachine(t, d)
			a := openLedger(m)
			if err := a.takePolicy(second.Proofs()[1]); err != nil {
				t.Fatal(err)
			}
			if err := a.takeRemoval(hosttest.SignRemoval(a.enrolment.Identity, d, nil)); a.Snapshot().Removed == nil {
				t.Fatal(err)
			}
			_ = a.Close()
			c.of.Chain = c.token
			if _, err := m.AgentDir().Enrol(c.of.HostToken("db2", nil), hosttest.MachineID, statement.Ed25519, rand.Reader); err != nil {
				t.Fatal(err)
			}
			if got := m.LoadAgentDir(); got.Chain.Ref() != c.want.Ref() || got.PolicyError != nil {
				t.Errorf("the agent has %v, want %v; halted by %v", got.Chain.Ref(), c.want.Ref(), got.PolicyError)
			}
			if got, _, err := m.AgentDir().Policy(); err != nil || got.Ref() != c.want.Ref() {
				t.Errorf("enforce has %v, want %v; %v", got.Ref(), c.want.Ref(), err)
			}
		})
	}
}

func TestEnrollingAgainRemembersARestoreThatIsNewerThanTheHostsToken(t *testing.T) {
	d := brokertest.New(t, nil)
	d.TokenAge = 300
	for age, kept := range map[statement.Time]bool{0: true, 600: false} {
		m := hosttest.NewMachine(t, d)
		token := d.HostToken("db2", nil)
		proof := hosttest.SignRestore(d, func(r *statement.Restore) { r.Created -= age })
		m.WriteAgentFile(hosttest.Encode(t, proof), storage.EpochFile)
		m.WriteAgentFile(nil, storage.UnknownHostFile)
		if _, err := m.AgentDir().Enrol(token, hosttest.MachineID, statement.Ed25519, rand.Reader); err != nil {
			t.Fatal(err)
		}
		if c := m.LoadAgentDir(); c.Epoch.IsZero() == kept || c.EpochError != nil {
			t.Errorf("a restore of %d s ago: epoch %d, %v", age, c.Epoch.Epoch, c.EpochError)
		}
	}
}
