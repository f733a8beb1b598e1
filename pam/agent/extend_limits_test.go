//go:build root

package agent

import (
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

// The old certificate opens nothing after the old end: the extension has its own.
func TestExtensionDoesNotProlongOriginalCertificate(t *testing.T) {
	key := brokertest.Key(t)
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	m.Enforce()
	first := deployment.Dossier("alice", "db-admin", "db1", 600, key, "bob")
	second := deployment.Extension(first, 600, key, nil, "bob")
	m.StoreGrant(first)
	m.StoreGrant(second)
	s := m.serve()
	s.settle()
	opens := func(d broker.Dossier, edit func(*ssh.Certificate)) bool {
		_, err := s.awaitLogin(t.Context(), "postgres", deployment.Certificate(d, key, edit))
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
func TestThreat_ExtensionIsIgnoredAfterPolicyExpires(t *testing.T) {
	x := newGrantHost(t, func(doc *policy.Document) { doc.Expires = brokertest.Now().Add(300) })
	x.passSeconds(301)
	x.takeGrants(x.extension(x.first, nil))
	x.wantTimersAtEndOf(x.first, x.first)
	x.passSeconds(300)
	x.wantAlive(x.runs, false)
}

// alice extends her grant again and again. What she started under the first goes on, also when the grants in between
// have expired. They keep no unit.
func TestRepeatedExtensionsLeaveNoIdleSystemdUnits(t *testing.T) {
	x := newGrantHost(t, nil)
	last := x.first
	extend := func(duration statement.Seconds) {
		last = x.deployment.Extension(last, duration, brokertest.Key(t), nil, "bob")
		x.takeGrants(last)
	}
	extend(600)
	second := last
	for range 8 {
		extend(4 * 3600)
	}
	x.passSeconds(601)
	x.waitPresent(second, true)
	x.passSeconds(700)
	x.waitPresent(second, false)
	x.m.Clock.Pass(30 * time.Hour)
	if err := x.take(watch.Frame{Beat: x.clock.Now()}); err != nil {
		t.Fatal(err)
	}
	x.passTime(time.Hour + time.Second)
	x.settle()
	x.wantAlive(x.runs, true)
	x.wantTimersAtEndOf(x.first, last)
	if stems, err := x.m.Units.Stems(t.Context()); len(stems) != 2 {
		t.Errorf("units of %v: %v", stems, err)
	}
	x.passTime(2 * time.Hour)
	x.wantAlive(x.runs, false)
}
