package agent

import (
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
)

// The old certificate opens nothing after the old end: the extension has its own.
func TestExtensionProlongsNoCertificate(t *testing.T) {
	key := brokertest.Key(t)
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	m.Enforce()
	first := deployment.Dossier("alice", "db-admin", "db1", 600, key, "bob")
	second := deployment.Extension(first, 600, key, nil, "bob")
	m.StoreDossier(first)
	m.StoreDossier(second)
	s := m.serve()
	s.settle()
	opens := func(d broker.Dossier, edit func(*ssh.Certificate)) bool {
		_, err := s.judgeCertificate(t.Context(), "postgres", deployment.Certificate(d, key, edit))
		return err == nil
	}
	if !opens(first, nil) || opens(second, nil) {
		t.Error("before the old end: the old one opens, the new one not yet")
	}
	m.Clock.Pass(601 * time.Second)
	s.settle()
	longer := func(c *ssh.Certificate) { c.ValidBefore += 600 }
	if opens(first, nil) || opens(first, longer) || !opens(second, nil) {
		t.Errorf("after the old end: the new one alone\n%s", m.Log)
	}
}

// The policy expires within the old window. An extension that comes to the host after that could start nothing, and
// prolongs nothing.
func TestThreatExtensionUnderAnExpiredPolicyProlongsNothing(t *testing.T) {
	x := newGrantHost(t, func(doc *policy.Document) { doc.Expires = brokertest.Now().Add(300) })
	x.passSeconds(301)
	x.takeDossiers(x.extension(x.first, nil))
	x.wantTimersAtEndOf(x.first, x.first)
	x.passSeconds(300)
	x.wantAlive(x.runs, false)
}
