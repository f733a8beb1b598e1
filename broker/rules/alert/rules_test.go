package alert

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

var (
	emergency = changeRole("db-admin", func(r *policy.Role) {
		r.Emergency = true
		r.PlainKey = true
	})
	reviewed = changeRole("db-admin", func(r *policy.Role) {
		r.Review = &policy.EligibilityReview{Every: 30 * day, Within: 10 * day, By: []policy.Name{"bob"},
			SilenceRemoves: true}
	})
)

func setting(rule policy.AlertRule, severity policy.Severity, threshold int) func(*policy.Document) {
	return func(doc *policy.Document) {
		doc.Alerts = map[policy.AlertRule]policy.AlertSetting{rule: {Severity: severity, Threshold: threshold}}
	}
}

// ruleCases has two steps for each alert rule: near comes close to the rule but raises nothing, and step then raises
// one alert.
var ruleCases = map[policy.AlertRule]struct {
	edit       func(*policy.Document)
	near, step func(*testLog)
	want       string
}{
	policy.NewNetwork: {nil,
		func(r *testLog) {
			r.activate(4, "bob")
			r.request("192.0.2.1")
			r.activate(1, "bob")
			r.request("10.1.1.200")
		},
		func(r *testLog) { r.request("203.0.113.9") },
		"alice: 5 earlier activations came from 10.1.1.0/24; this one came from 203.0.113.0/24, a new network"},
	policy.UnusualHour: {nil,
		func(r *testLog) { r.activate(10, "bob"); r.Now = monday + 3*hour - 1; r.request(office) },
		func(r *testLog) { r.Now++; r.request("2001:db8:1:2::3") },
		"alice: 10 of 10 activations were on working days between 09:00 and 10:00 UTC; this one was on Monday at 12:00 from " +
			"2001:db8:1::/48, a new network"},
	policy.FirstUse: {nil,
		func(r *testLog) {
			r.activate(1, "bob")
			r.revise(setting(policy.FirstUse, policy.Info, 0))
			r.request(office)
		},
		func(r *testLog) { r.AddRequest("alice", "root", "db1", "", "x") }, "alice requested root, and was granted it 0 times before"},
	policy.ManyActivations: {nil,
		func(r *testLog) { r.activate(5, "bob"); r.Now += day; r.activate(15, "bob") },
		func(r *testLog) { r.activate(3, "bob") }, "16 activations of db-admin today; the previous daily maximum was 5"},
	policy.SamePair: {nil,
		func(r *testLog) { r.activate(19, "bob"); r.activate(1, "carol"); r.activate(19, "bob") },
		func(r *testLog) { r.activate(2, "bob") }, "bob approved the last 20 requests by alice for db-admin, although 3"},
	policy.FastApproval: {nil,
		func(r *testLog) { g := r.request(office); r.Now += 5; r.Open(g, "bob") },
		func(r *testLog) { g := r.request(office); r.Now += 4; r.Open(g, "bob") }, "for alice only 4 s after the request"},
	policy.Denials: {nil,
		func(r *testLog) { r.deny(2); r.activate(1, "bob"); r.deny(2) },
		func(r *testLog) { r.deny(1) }, "alice: 3 requests denied in a row"},
	policy.FactorFailures: {nil,
		func(r *testLog) {
			for _, right := range []bool{false, false, true, false, false} {
				r.AddTOTPAttempt("alice", right)
			}
			r.AddTOTPAttempt("erin", false)
		},
		func(r *testLog) { r.AddTOTPAttempt("alice", false) }, "alice: 3 wrong TOTP codes in a row"},
	policy.UnusedRole: {func(doc *policy.Document) { delete(doc.Roles, "root"); delete(doc.Roles, "web-deploy") },
		func(r *testLog) { r.Now += 89 * day; r.activate(1, "bob"); r.Now += day - hour },
		func(r *testLog) { r.Now += 5 * day }, "db-admin was not used for 90d by 1 of 2 eligible users: erin"},
	policy.EmergencyGrant: {emergency,
		func(r *testLog) { r.Open(r.AddRequest("alice", "web-deploy", "web1", "", "x")) },
		func(r *testLog) { r.Open(r.request(office)) }, "without approval: alice has db-admin on db1 for 1h"},
	policy.UnapprovedGrant: {
		func(doc *policy.Document) {
			setting(policy.UnapprovedGrant, policy.Warning, 0)(doc)
			changeRole("db-admin", func(r *policy.Role) { r.Active = []policy.Eligibility{{Who: "mallory", Until: 1 << 31}} })(doc)
		},
		func(r *testLog) {
			r.activate(1, "bob")
			r.Open(r.AddRequest("mallory", "db-admin", "db1", "", "a job"))
		},
		func(r *testLog) { r.Open(r.AddRequest("alice", "web-deploy", "web1", "", "x")) }, "alice has web-deploy"},
	policy.BreakglassEntry: {nil,
		func(r *testLog) { r.report(statement.HostDrilled, ""); r.report(statement.HostLeft, "") },
		func(r *testLog) { r.report(statement.HostEntered, "", "custodian: a") }, "a break-glass session began on db1"},
	policy.Residue: {setting(policy.Residue, "", 2),
		func(r *testLog) {
			r.report(statement.ResidueFound, "", "a")
			r.Now += day
			r.report("residue", "", "a")
		},
		func(r *testLog) { r.report(statement.ResidueFound, "", "%d") }, "after a grant: %d; 2 times today"},
	policy.StandingPrivilege: {nil,
		func(r *testLog) {
			r.report(statement.HostPrivileges, "", "key: a: x; since 2026-01-01", "key: b: x")
			r.report(statement.HostPrivileges, "", "key: a: x; since 2026-01-02; used 2026-11-16",
				"sudo rule: c: ALL, void while this host enforces")
		},
		func(r *testLog) { r.report(statement.HostPrivileges, "", "key: a: x", "key: b: x") },
		"on db1: 2, of which 1 new: key: b: x"},
	policy.HostSilent: {nil,
		func(r *testLog) {
			r.Add(&event.HostEnrolled{Host: "db1"}, &event.HostEnrolled{Host: "x"}, &event.HostRemoved{Host: "x"})
			r.Now += day
			r.report(statement.HostReady, statement.Enforcing)
			r.Now += 26*hour - 1
		},
		func(r *testLog) { r.Now += day }, "1 of 1 hosts have not reported for 1d2h: db1"},
	policy.HostObserving: {nil,
		func(r *testLog) {
			r.report(statement.HostReady, "observing")
			r.report(statement.HostReady, "enforcing")
		},
		func(r *testLog) { r.report(statement.HostReady, statement.Observing) }, "db1 stopped enforcing grants"},
	policy.HostRemoved: {nil,
		func(r *testLog) {
			r.report(statement.HostReady, statement.Observing)
			r.reportReady("gone")
			r.Add(&event.HostDropped{PoolHost: event.PoolHost{Host: "gone"}}, &event.HostRemoved{Host: "gone"},
				&event.HostRemoved{Host: "db1"})
		},
		func(r *testLog) { r.reportReady("db2"); r.Add(&event.HostRemoved{Host: "db2", Person: "dave"}) },
		"dave removed db2 while it was enforcing"},
	policy.PolicyExpiry: {expiring(monday + 30*day),
		func(r *testLog) { r.Now += 16*day - 1 },
		func(r *testLog) { r.Now += 13 * day }, "the policy expires at 2026-12-16T09:00:00Z"},
	policy.HostFinding: {nil,
		func(r *testLog) {
			r.report(statement.HostReady, "observing", "x")
			r.report(statement.HostReady, "enforcing")
		},
		func(r *testLog) {
			r.report(statement.HostReady, statement.Enforcing, strings.Fields("a b c d e f g")...)
		},
		"a; b; c; d; e and 2 more"},
	policy.ReportsMissing: {nil,
		func(r *testLog) {
			r.Add(&event.HostReported{Host: "db1"})
			r.Add(&event.EpochBegun{Epoch: 1, Person: "dave"})
			r.Add(&event.HostReported{Host: "db1", Missed: 40}) // the restored backup lacks these reports
		},
		func(r *testLog) { r.Add(&event.HostReported{Host: "db1", Missed: 2}) }, "are missing: db1 made reports after"},
	policy.ClockSkew: {nil,
		func(r *testLog) {
			r.Report("db1", statement.Report{Head: statement.Head{Created: r.Now + 29}})
			r.Report("db1", statement.Report{Head: statement.Head{Created: r.Now - day}})
		},
		func(r *testLog) {
			r.report(statement.HostReady, "", fmt.Sprintf("clock_skew: clock: "+statement.SkewText, -30))
			r.Report("db1", statement.Report{Head: statement.Head{Created: r.Now + 40}})
		}, "the clock of db1 differs from the brokers' clock by -30 s"},
	policy.PolicyChange: {nil,
		func(*testLog) {}, // the first policy raises no alert
		func(r *testLog) { r.revise(setting(policy.PolicyChange, policy.Off, 0)); r.revise(emergency) },
		"the alert policy_change is off"},
	policy.PolicyContested: {nil,
		func(r *testLog) { r.revise(emergency) },
		func(r *testLog) { r.Add(&event.PolicyAnnounced{Revision: 3}) }, "custodians signed"},
	policy.ClusterChange: {nil,
		func(r *testLog) { r.Add(&event.HostEnrolled{Host: "db1"}) },
		func(r *testLog) { r.Add(&event.BrokerAdded{Broker: "b4", Person: "dave"}) }, "dave adds broker b4"},
	policy.FactorChange: {nil,
		func(r *testLog) { r.AddTOTPAttempt("alice", true) },
		func(r *testLog) { r.Add(&event.FactorEnrolled{Person: "alice"}) }, "enrolled with a key of alice"},
	policy.KeyBlock: {nil,
		func(r *testLog) { r.AddTOTPAttempt("alice", false) },
		func(r *testLog) {
			r.Add(&event.StatementRefused{Why: broker.Reason{Code: "key-blocked", Args: []string{"k", "bob", "dave"}}})
		}, "a blocked key was used: key k of bob"},
	policy.BackupOverdue: {nil,
		func(r *testLog) { r.Now += 9 * day; r.revise(withBackupJob); r.Now += 49 * hour },
		func(r *testLog) { r.Now += day }, "the backup job has not completed a run in the last 2d2h"},
	policy.BlockerRefused: {nil,
		func(r *testLog) { r.AddTOTPAttempt("alice", false) },
		func(r *testLog) {
			for range 3 { // the hook retries
				r.Add(&event.StatementRefused{Person: "hr", Why: broker.Reason{Code: "blocker-limit", Args: []string{"hr", "20"}}})
			}
		}, "hr has blocked 20 users"},
	policy.RecordContradicted: {nil,
		func(r *testLog) { r.report(statement.SessionRefused, "") },
		func(r *testLog) { r.report(statement.LogRefused, "") }, "a broker showed db1"},
	policy.DrillFailed: {nil,
		func(r *testLog) { r.report(statement.HostDrilled, "") },
		func(r *testLog) { r.report(statement.HostDrilled, "", "sudo") }, "on db1 failed: sudo"},
	policy.RecordingGap: {keepRecordings(400),
		func(r *testLog) { r.reportRecording("db1", "", statement.Anchor{Pieces: 1}) },
		func(r *testLog) { r.reportRecording("db1", "", statement.Anchor{Pieces: 2, Gaps: 1}) },
		"db1 has a gap in the recording of session s-1 as root: the spool is full"},
	policy.RecordingsShortened: {keepRecordings(30),
		func(r *testLog) {
			r.revise(keepRecordings(400))
			r.revise(func(doc *policy.Document) { doc.Recordings = nil })
		},
		func(r *testLog) { r.revise(keepRecordings(399)) }, "keeps recordings for 399d instead of 400d"},
	policy.DiskFilling: {nil, func(*testLog) {},
		func(r *testLog) { r.Add(&event.DiskFilling{Room: event.Room{Broker: "b1", Days: 12}}) },
		"broker b1 has disk space left for 12 days"},
	policy.DailyBudgetSpent: {nil,
		func(r *testLog) {
			r.Add(&event.RefusalsSummed{RefusalSum: event.RefusalSum{Spender: event.Spender{Host: "db1"}, Count: 9}})
		},
		func(r *testLog) { r.Add(&event.BudgetSpent{Spender: event.Spender{Host: "db1"}, Bytes: 1e8}) },
		"db1 has used up the daily budget of 100MB"},
	policy.ReviewOverdue: {emergency,
		func(r *testLog) {
			g := r.request(office)
			r.Open(g)
			r.report(statement.HostEntered, "")
			r.Now += day - 1
			r.Add(&event.GrantReviewed{Grant: g.ID})
		},
		func(r *testLog) { r.Now += day }, "e-1@db1 has been waiting for a review for 24 hours"},
	policy.EligibilityDue: {nil,
		func(r *testLog) { r.revise(emergency) },
		func(r *testLog) { r.revise(reviewed); r.Now += 7*day - 1 }, "users not yet reviewed: 2"},
}

func TestEachAlertRuleFiresOnItsTriggerButNotOnNearMiss(t *testing.T) {
	for _, rule := range policy.AlertRules() {
		t.Run(string(rule), func(t *testing.T) {
			c := ruleCases[rule]
			r := newTestLog(t, c.edit)
			c.near(r)
			if len(r.alerts(rule)) > 0 {
				t.Fatalf("the near miss raises %+v", r.alerts(rule))
			}
			c.step(r)
			if got := r.alerts(rule); len(got) != 1 || !strings.Contains(got[0].Text, c.want) || got[0].Next == "" {
				t.Errorf("want %q, got %+v", c.want, got)
			}
		})
	}
}
