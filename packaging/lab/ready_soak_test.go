//go:build lab && soak

package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// TestHostStatusAndUrgentReportsReachBrokersPromptly follows a host through what used to delay its word: many changes
// of its mode, many reports before an urgent one, and brokers that were away.
func TestHostStatusAndUrgentReportsReachBrokersPromptly(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t)}
	s.revise(t, "\nroles:\n", probeRole)
	p := probedHost{s, "db1", "alice"}
	t.Run("a login makes a host dial", p.loginAfterAnOutage)
	t.Run("an end overtakes the reports of sudo runs", p.endBehindSudoRuns)
	t.Run("the last of many switches is shown", probedHost{s, "web1", "erin"}.switchOften)
	if alerts := s.pim(t, "dave", "alerts", "-o", "json").Out; strings.Contains(alerts, "reports_missing") {
		t.Errorf("reports are said to be missing:\n%s", alerts)
	}
	s.pim(t, "frank", "audit", "verify").Want(t, 0)
}

// loginAfterAnOutage keeps the broker down until the host's reconnect delay is at its maximum. The first login after the
// outage must still work.
func (p probedHost) loginAfterAnOutage(t *testing.T) {
	p.awaitReady(t)
	p.Kill(t, "b1")
	wait.Within(t, "the host to have been alone for a while", timeout, func() bool {
		return p.Exec(t, p.host, "find", hostAgentDir+"/heard", "-not", "-newermt", "-25 seconds").Out != ""
	})
	p.Start(t, "b1")
	wait.Within(t, "the broker", timeout, func() bool { return p.pim(t, "dave", "account", "whoami").Code == 0 })
	grant, said := p.request(t)
	t.Logf("request said: %s", said)
	p.try(t, "logins").Want(t, 0)
	p.pim(t, p.user, "cancel", grant).Ended(t)
}

// endBehindSudoRuns queues more sudo reports than brokers accept in a minute. It checks that the host confirms a
// revocation while many of them are still queued.
func (p probedHost) endBehindSudoRuns(t *testing.T) {
	grant, _ := p.request(t)
	p.awaitSuccess(t, p.host, p.user, "sudo -n -u postgres true")
	p.CutTo(t, p.host, "b1")
	p.BeginLab(t, "exec", p.host, "--as", p.user, "--", "sh", "-c",
		"seq 2000 | xargs -P 4 -I N sudo -n -u postgres true "+strings.Repeat("x", 1900)).Wait(t, 10*time.Minute).Want(t, 0)
	p.Heal(t, p.host)
	waiting := func() (kB int) { // about 6 000 at first, of which brokers accept a burst of 3 300
		_, _ = fmt.Sscan(p.Exec(t, p.host, "sh", "-c", "cat "+hostAgentDir+"/reports/* | wc -c").Out, &kB)
		return kB / 1000
	}
	wait.Within(t, "the host's burst used up", 3*timeout, func() bool { return waiting() < 2500 })
	revoked := p.pim(t, "dave", "revoke", grant).Ended(t)
	left := waiting()
	t.Logf("revoke took %v, and %d kB of reports still wait", revoked.Took, left)
	if strings.Contains(revoked.Out+revoked.Err, "0 of 1") || left < 600 {
		t.Errorf("%d kB of reports wait, and revoke says: %s%s", left, revoked.Out, revoked.Err)
	}
	wait.Within(t, "all reports sent", 4*timeout, func() bool { return waiting() == 0 })
}

func (p probedHost) switchOften(t *testing.T) {
	const switches = 7
	for i := range 2*switches - 1 {
		command := "observe"
		mode := "observing"
		if i%2 == 1 {
			command = "enforce"
			mode = "enforcing"
		}
		p.Exec(t, p.host, "pim-hostd", command).Want(t, 0)
		p.awaitLine(t, mode, func(l readyLine) bool { return l.Mode == mode && l.Granting == (i%2 == 1) })
	}
	wait.Within(t, "an alert for each", timeout, func() bool {
		return strings.Count(p.pim(t, "dave", "alerts", "-o", "json").Out, `"rule":"host_observing"`) == switches
	})
}
