//go:build lab

package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// startsUntil is how long after a grant's end a session may still start, and endsBy is how long its processes may still
// live. A test that checks later, because the machine is busy, must see the same result.
const (
	startsUntil = time.Second
	endsBy      = 5 * time.Second
)

// windowLeft returns how long a grant should still last once a test has started the sessions whose end it checks. That
// must be enough to kill all our programs, so it grows with the time that the host took to boot.
func (s *hostLab) windowLeft() statement.Seconds { return 10 + seconds(3*s.bootTime) }

// grantOf verifies a grant proof and returns the grant.
func (s *hostLab) grantOf(t testing.TB, d broker.Dossier) broker.Grant {
	t.Helper()
	grant, err := broker.Prove(s.deployment.Chain, d)
	if err != nil {
		t.Fatal(err)
	}
	return grant
}

// endSoon shortens an open grant with an extra approval by gwen, so that it ends in windowLeft, and waits until the
// host's timers are updated. A test can thus take as long as it needs to prepare, even on a slow machine.
func (s *hostLab) endSoon(t testing.TB, host string, d broker.Dossier) (broker.Dossier, broker.Grant) {
	t.Helper()
	return s.endIn(t, host, d, s.windowLeft())
}

func (s *hostLab) endIn(t testing.TB, host string, d broker.Dossier, left statement.Seconds) (broker.Dossier,
	broker.Grant) {
	t.Helper()
	before := s.grantOf(t, d)
	now := statement.TimeOf(time.Now())
	d.Decisions = append(d.Decisions, s.deployment.Approve("gwen", d.Request, func(yes *statement.Decision) {
		yes.Duration = statement.Seconds(now-before.From) + left
	}))
	grant := s.grantOf(t, d)
	if grant.Until >= before.Until || grant.Until < now {
		t.Fatalf("a window until %s, narrowed at %s, ends at %s", before.Until, now, grant.Until)
	}
	s.addGrantProof(t, host, d)
	s.awaitTimers(t, host, grant.Stem, grant.Until)
	return d, grant
}

// awaitTimers waits until both timers of a grant's unit are set, for its end and for two seconds later.
func (s *hostLab) awaitTimers(t testing.TB, host string, stem broker.Stem, until statement.Time) {
	t.Helper()
	var got string
	if !wait.Poll(timeout, func() bool {
		got = s.root(t, host, fmt.Sprintf("systemctl show -P NextElapseUSecRealtime %[1]s-end.timer %[1]s-last.timer",
			stem.Principal())).Out
		return strings.Contains(got, until.Std().Format(time.DateTime)) &&
			strings.Contains(got, until.Add(2).Std().Format(time.DateTime))
	}) {
		t.Fatalf("%s: %s is armed for %s, want %s and 2 s later", host, stem.Unit(), got, until)
	}
}

// until sleeps until the duration after has passed since the time at. All machines share the test's clock.
func until(at statement.Time, after time.Duration) { time.Sleep(time.Until(at.Std().Add(after))) }

// killEverything kills all our programs on a host, keeps them dead, and cuts the network.
func (s *hostLab) killEverything(t testing.TB, host string) {
	t.Helper()
	s.Kill(t, host)
	s.root(t, host, "pkill -KILL -f '^/usr/(sbin|lib)/pim-' || true")
	s.Cut(t, host)
}
