package hostview

import (
	"io"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func TestHostsThatMayAcceptBlockedKeyAreReportedWithReason(t *testing.T) {
	for sentence, c := range map[string]struct {
		change func(*Host)
		why    string // a part of the reason; "": the host refuses the key
	}{
		"it enforces and sends its state": {func(*Host) {}, ""},
		"it only observes":                {func(h *Host) { h.Mode = statement.Observing }, "is in observe mode"},
		"it is silent":                    {func(h *Host) { h.Fresh = false }, "no contact"},
		"it has no live status":           {func(h *Host) { h.live = false }, "has not sent its status"},
	} {
		host := Host{Mode: statement.Enforcing, Version: "0.3.0", Fresh: true, live: true}
		c.change(&host)
		if why := host.WhyBlocksFail(); (why == "") != (c.why == "") || !strings.Contains(why, c.why) {
			t.Errorf("%s: got %q, want %q", sentence, why, c.why)
		}
	}
}

func TestRolesRunningWithoutSessionRecordingAreReported(t *testing.T) {
	overruled := hoststate.Finding{ID: "recorder_overruled", What: "a ForceCommand", Next: "remove it",
		Unrecorded: []statement.RoleName{"db-admin"}}
	refusing := overruled
	refusing.Refuses = []string{"logins"}
	refusing.Roles = []statement.RoleName{"recorded"}
	all := []Host{{Name: "db1"}, {Name: "db2"}, {Name: "db3"}}
	for i, f := range []hoststate.Finding{refusing, overruled, {ID: "clock_skew"}} {
		all[i].setState(hoststate.State{Findings: []hoststate.Finding{f}})
	}
	const want = "sessions under db-admin can run unrecorded on db1, db2: a ForceCommand; on the host, try: remove it"
	if got := strings.Join(unrecordedLines(all), "\n"); got != want {
		t.Error(got)
	}
}

func TestAFailingDiskIsListedWithItsCauseAndFix(t *testing.T) {
	hung := hoststate.Finding{ID: "disk_hung", What: "the disk is not responding", Next: "check the disk"}
	all := []Host{{Name: "db1"}, {Name: "db2"}, {Name: "db3"}}
	for i, f := range []hoststate.Finding{hung, hung, {ID: "clock_skew"}} {
		all[i].setState(hoststate.State{Findings: []hoststate.Finding{f}})
	}
	const want = "disk_hung on db1, db2: the disk is not responding; on the host, try: check the disk"
	if got := strings.Join(diskLines(all), "\n"); got != want {
		t.Error(got)
	}
}

func TestHostAtDailyReportLimitIsNotShownAsReady(t *testing.T) {
	host := Host{Name: "db1", Fresh: true, HardLimitUntil: 1_800_000_000}
	host.setState(hoststate.State{Mode: statement.Enforcing}) // a stolen or older host admits to nothing
	if host.IsReady() || *host.Ready || !*host.Granting || host.readyText() != "at daily ceiling" {
		t.Errorf("%s: %+v", host.readyText(), host)
	}
	var printed strings.Builder
	env := &cli.Env{Now: time.Now, Term: term.New(io.Discard, &printed, term.Options{})}
	WarnOfProblems(&cli.Connection{Env: env}, []Host{host, {Name: "web1"}})
	for _, want := range []string{"db1 reached the daily ceiling", "missing from the audit log", "daily_budget.host"} {
		if !strings.Contains(printed.String(), want) {
			t.Errorf("the warning lacks %q:\n%s", want, &printed)
		}
	}
}

func TestHintSaysToRunAStewardsCommandOnAWorkstationNotOnTheHost(t *testing.T) {
	for next, want := range map[string]string{
		"ask a steward: pim-ssh policy renew": "broken; on a workstation, a steward can try: pim-ssh policy renew",
		"pim-hostd doctor":                    "broken; on that host, try: pim-hostd doctor",
	} {
		host := Host{Name: "db1", Fresh: true}
		host.setState(hoststate.State{Findings: []hoststate.Finding{{What: "broken", Next: next, Refuses: []string{"logins"}}}})
		var printed strings.Builder
		env := &cli.Env{Now: time.Now, Term: term.New(io.Discard, &printed, term.Options{})}
		warnOfRefusals(&cli.Connection{Env: env}, []Host{host})
		if !strings.Contains(printed.String(), want) {
			t.Errorf("the warning lacks %q:\n%s", want, &printed)
		}
	}
}
