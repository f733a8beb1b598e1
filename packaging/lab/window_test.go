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

// After a window's end on the host's clock nothing starts from startsUntil on, and nothing lives from endsBy on. A test
// that checks later than that, because the machine is busy, must see the same.
const (
	startsUntil = time.Second
	endsBy      = 5 * time.Second
)

// windowLeft is how long a window still lasts once a test has started everything whose end it checks: enough to kill
// all our programs, which takes less time than the host's boot.
func (s *hostLab) windowLeft() statement.Seconds { return 10 + seconds(3*s.bootTime) }

// grantOf is the grant that a dossier proves.
func (s *hostLab) grantOf(t testing.TB, d broker.Dossier) broker.Grant {
	t.Helper()
	grant, err := broker.Prove(s.deployment.Chain, d)
	if err != nil {
		t.Fatal(err)
	}
	return grant
}

// endSoon has gwen shorten an open grant so that it ends soon, and waits until the host's timers are set for that. So a
// test's window is as long as the test needs, on any machine.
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
	s.addDossier(t, host, d)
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

// until waits for a time on the clock that all machines share.
func until(at statement.Time, after time.Duration) { time.Sleep(time.Until(at.Std().Add(after))) }

// killEverything kills all our programs on a host, keeps them dead, and cuts the network.
func (s *hostLab) killEverything(t testing.TB, host string) {
	t.Helper()
	s.Kill(t, host)
	s.root(t, host, "pkill -KILL -f '^/usr/(sbin|lib)/pim-' || true")
	s.Cut(t, host)
}
