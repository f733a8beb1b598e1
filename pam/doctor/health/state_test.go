//go:build root

package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
)

func TestReadinessIsReportedOnChangeAndDaily(t *testing.T) {
	h := newWatchedHost(t)
	h.health = []finding.Finding{{ID: "broker_unreachable", Where: "b1", Kind: finding.Connection},
		{ID: "disk_full", Where: "/run", What: "it is full", Next: "make room", Kind: finding.Unfit}}
	h.wantReport(statement.Enforcing, "disk_full: /run: it is full; try: make room")
	h.wantNoReport()
	// What root accepted is no alarm.
	h.SetFindings([]finding.Finding{{ID: "mode", Where: "/etc/sudoers", What: "of mode 0666", Kind: "other_way",
		Accepted: true}})
	h.wantNoReport()
	if items := AcceptedPrivileges(h.Snapshot().Findings.All); len(items) != 1 ||
		items[0].String() != "accepted: mode: of mode 0666, at /etc/sudoers" {
		t.Errorf("operators do not see what is accepted: %+v", items)
	}
	h.SetFindings(bypassFindings)
	h.wantReport(statement.Enforcing, "sshd_not_included: sshd: sshd does not read our file", "disk_full")
	h.m.Clock.Pass(repeatAfter)
	h.wantReport(statement.Enforcing, "sshd_not_included", "disk_full")
}

// A finding that comes and goes uses up the ration. The state is right all the same, bad news still reaches the record
// at once, and the record has the newest state when the hour is over.
func TestWorseningHostStateIsReportedDespiteReportRateLimit(t *testing.T) {
	h := newWatchedHost(t)
	count := 0
	for i := range 60 {
		h.SetFindings(bypassFindings[:i%2])
		count += len(h.reports())
		if got := len(h.State().Findings); got != i%2 {
			t.Fatalf("change %d: the state has %d conditions", i, got)
		}
	}
	if count != maxReports {
		t.Errorf("%d reports, want %d", count, maxReports)
	}
	h.SetFindings([]finding.Finding{{ID: "linger", Where: "postgres", What: "postgres lingers"}})
	h.wantReport(statement.Enforcing, "linger")
	h.SetFindings(nil)
	h.wantNoReport()
	h.observe()
	h.wantReport(statement.Observing)
	h.m.Enforce()
	h.SetFindings(bypassFindings)
	h.wantReport(statement.Enforcing, "sshd_not_included")
	h.SetFindings(nil)
	h.wantNoReport()
	h.m.Clock.Pass(reportPeriod + time.Second)
	h.wantReport(statement.Enforcing)
}

// However often root switches, the record never says "enforcing" of a host that observes, and it does not fill up.
func TestSwitchToObserveModeAlwaysReachesAuditLog(t *testing.T) {
	h := newWatchedHost(t)
	all := h.reports()
	for i := range 200 {
		h.observe()
		all = append(all, h.reports()...)
		if all[len(all)-1].Mode != statement.Observing ||
			h.State().Mode != statement.Observing {
			t.Fatalf("switch %d: the record says %s, the state %s", i, all[len(all)-1].Mode, h.State().Mode)
		}
		if i < maxModeReports && len(all) != 2*i+2 {
			t.Fatalf("switch %d: %d reports, want each change", i, len(all))
		}
		h.m.Enforce()
		all = append(all, h.reports()...)
	}
	if most := 2 * (maxModeReports + maxReports); len(all) > most {
		t.Errorf("%d reports in an hour, want at most %d", len(all), most)
	}
}

func TestDoctorChecksAgainAfterANewFindingOrAChangeOnTheHost(t *testing.T) {
	for sentence, change := range map[string]func(*watchedHost){
		"soon after a new finding, which may be true for a moment only": func(h *watchedHost) {
			h.m.Clock.Pass(retryPause + time.Second)
		},
		"when a file has changed":   func(h *watchedHost) { h.script.fingerprint = "2" },
		"when the mode has changed": (*watchedHost).observe,
	} {
		t.Run(sentence, func(t *testing.T) {
			h := newWatchedHost(t)
			if state := h.State(); !state.Checking {
				t.Errorf("before the first look: %+v", state)
			}
			h.health = []finding.Finding{{ID: "agent_behind", Where: "agent"}}
			h.wantReport(statement.Enforcing, "agent_behind")
			h.health = nil
			h.wantNoReport()
			change(h)
			h.wantReport(h.mode())
			if state := h.State(); state.Checking || len(state.Findings) != 0 {
				t.Errorf("%+v", state)
			}
		})
	}
}

func TestManyMalformedFindingsAreTruncatedToValidHostState(t *testing.T) {
	a := newWatchedHost(t)
	var many []finding.Finding
	for i := range 200 {
		many = append(many, finding.Finding{ID: "mode", Where: fmt.Sprint(i, "\x1b[2J\n"),
			What: strings.Repeat("é\xff", 400)})
	}
	many[199].Withholds = "logins"
	a.SetFindings(many)
	state := a.State()
	if err := state.Check(); err != nil || len(state.Findings)+state.More != 200 || state.Granting() {
		t.Errorf("%d conditions and %d more, granting %v: %v", len(state.Findings), state.More, state.Granting(), err)
	}
}

func TestFindingsAreTruncatedAndSanitisedToFitReport(t *testing.T) {
	var many []finding.Finding
	for range 200 {
		many = append(many, finding.Finding{ID: "unread", Where: "a\x1b[2J\nb", What: strings.Repeat("é\xff", 400)})
	}
	items := itemsOf(many)
	if len(items) != statement.MaxItems || items[len(items)-1] != "and 101 more: pim-hostd doctor" {
		t.Errorf("%d items, the last %q", len(items), items[len(items)-1])
	}
	for _, item := range items {
		if err := statement.CheckText(item, statement.MaxItem); err != nil {
			t.Fatal(err)
		}
	}
	if got := itemsOf(many[:statement.MaxItems]); len(got) != statement.MaxItems ||
		!strings.HasPrefix(got[99], "unread") {
		t.Errorf("%d items, the last %q", len(got), got[len(got)-1])
	}
}
