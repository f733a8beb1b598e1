//go:build root

package agent

import (
	"context"
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

// lateUnits simulates a systemd that takes five seconds to open each unit.
type lateUnits struct {
	*hosttest.CgroupUnits
	clock *hosttest.FakeClock
}

func (u lateUnits) Open(ctx context.Context, w expiry.Window) (system.Cgroup, error) {
	u.clock.Pass(5 * time.Second)
	return u.CgroupUnits.Open(ctx, w)
}

func TestTimedOutGrantActivationIsRetriedWithoutBackoff(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	a := m.startAgent()
	a.config.Units = lateUnits{m.Units, m.Clock}
	m.Units.OpenError = context.DeadlineExceeded
	a.reconcile(t.Context())
	m.Units.OpenError = nil
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
	if found := a.unopenedFinding(); found != nil {
		t.Errorf("the host still says %+v", found)
	}
}

// The grant is old and the agent is new, so the certificate's age says nothing about the opening.
func TestLoginWaitsWhileRestartedAgentReactivatesOldGrant(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	dossier := hosttest.DBAdminGrant("alice", "db1")(d)
	m.StoreGrant(dossier)
	m.Clock.Stop()
	m.Clock.Pass(time.Minute)
	m.Units.OpenError = context.DeadlineExceeded
	s := m.serve()
	s.settle()
	cert := d.Certificate(dossier, d.Keys["alice"], nil)
	q := &wire.Principals{Account: "postgres", KeyType: cert.Type(), Certificate: base64.StdEncoding.EncodeToString(cert.Marshal()),
		CA: base64.StdEncoding.EncodeToString(cert.SignatureKey.Marshal())}
	if got := s.answerPrincipals(t.Context(), q, &system.Peer{}); got != (wire.Answer{Seconds: 1}) {
		t.Errorf("at first: %+v", got)
	}
	m.Clock.Pass(10 * time.Second)
	if got := s.answerPrincipals(t.Context(), q, &system.Peer{}); got.Allow || got.Seconds != 0 || !strings.Contains(got.Text, "still setting up the grant") {
		t.Errorf("10 s later: %+v", got)
	}
}

// A script logs in as soon as the broker has answered, which can be before the stream has brought the dossier.
func TestLoginWaitsBrieflyForGrantProofToArrive(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	m.Clock.Stop()
	b := hosttest.NewScriptedBroker(t, d, d.BrokerKey)
	s := m.serveWithBroker(b)
	b.SendFrame(watch.Frame{Policy: &d.Chain.Proofs()[0]})
	b.SendFrame(watch.Frame{Index: hosttest.Index(7), Beat: statement.TimeOf(m.Clock.Wall())})
	s.settle()
	ask := func(cert *ssh.Certificate) wire.Answer {
		return s.answerPrincipals(t.Context(), &wire.Principals{Account: "postgres", KeyType: cert.Type(),
			Certificate: base64.StdEncoding.EncodeToString(cert.Marshal()),
			CA:          base64.StdEncoding.EncodeToString(cert.SignatureKey.Marshal())}, &system.Peer{})
	}
	ofNever := d.Certificate(hosttest.DBAdminGrant("alice", "db1")(d), d.Keys["alice"], nil)
	late := hosttest.DBAdminGrant("alice", "db1")(d)
	ofLate := d.Certificate(late, d.Keys["alice"], nil)
	m.Clock.Pass(statement.Seconds(statement.Time(ofLate.ValidAfter) - s.clock.Now()).Std()) // to the start of the window
	if got := ask(ofLate); got != (wire.Answer{Seconds: 1}) {
		t.Errorf("at first: %+v", got)
	}
	b.SendFrame(watch.Frame{Index: hosttest.Index(8), Dossier: &late})
	wait.For(t, "the login once the dossier has come", func() bool {
		got := ask(ofLate)
		if !got.Allow && got.Seconds == 0 {
			t.Fatalf("refused meanwhile: %+v", got)
		}
		return got.Allow
	})
	m.Clock.Pass(dossierDelay.Std())
	if got := ask(ofNever); got.Allow || got.Seconds != 0 || !strings.Contains(got.Text, "not known to this host") {
		t.Errorf("later: %+v", got)
	}
}
