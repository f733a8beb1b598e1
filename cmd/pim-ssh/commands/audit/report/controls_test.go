package report

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestReportShowsEachRolesMFATicketAndRecordingRequirements(t *testing.T) {
	approved := policy.Approvals{Count: 1, From: []policy.Name{"bob"}}
	none := policy.Approvals{None: true}
	for want, role := range map[string]policy.Role{
		"MFA to request: none; to approve: none. Not recorded.": {Approvals: approved},
		"MFA to request: TOTP (checked only by brokers); to approve: security key. Needs a ticket. Recorded.": {Approvals: approved,
			Factors: policy.Factors{Ask: policy.TOTP, Approve: policy.SecurityKey}, Ticket: "CHG-.*", Record: policy.RecordOn},
		"MFA to request: security key (touch only), except for workload identities. Not recorded.": {Approvals: none},
		"MFA to request: none. Recorded, and refused if that fails.":                               {Approvals: none, PlainKey: true, Record: policy.RecordRequired},
	} {
		if got := describeRole(role); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want it to end with %q", got, want)
		}
	}
}

func TestReportShowsEndDateOfFormerApprover(t *testing.T) {
	setApprovers := func(names ...policy.Name) func(*policy.Document) {
		return func(doc *policy.Document) {
			role := doc.Roles["db-admin"]
			role.Approvals.From = names
			doc.Roles["db-admin"] = role
		}
	}
	d := brokertest.New(t, setApprovers("bob", "carol"))
	log := d.NewLog(statement.TimeOf(december) - 1)
	log.Now = statement.TimeOf(december).Add(statement.Day)
	revise(d, log, setApprovers("bob", "frank"))

	_, page := pageOf(t, d, log)
	wantText(t, page, "in the policy: bob, carol (until 2026-12-02), frank (from 2026-12-02)<")
}

func TestReportShowsRevocationTimeAsGrantEnd(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(statement.TimeOf(december))
	g := log.AddRequest("alice", "db-admin", "db1", "", "work")
	log.Open(g, "bob")
	log.Now += 300
	log.Add(&event.GrantRevoked{Grant: g.ID, Why: broker.Reason{Text: "wrong host"}})

	_, page := pageOf(t, d, log)
	wantText(t, page, "<td>2026-12-01 00:00<br>2026-12-01 00:05\n", ": wrong host<br>", "!due ")
}

func TestKeyFingerprintsAndExpiryChangesAppearOnlyInJSONReport(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(statement.TimeOf(december))
	revise(d, log, func(doc *policy.Document) {
		addUsers("zoe")(doc)
		doc.Expires++
	})

	p, page := pageOf(t, d, log)
	changes := p.result("").Revisions[1].Changes
	for _, detail := range []string{"SHA256:", "the policy expires"} {
		wantText(t, page, "!"+detail)
		if !slices.ContainsFunc(changes, func(line string) bool { return strings.Contains(line, detail) }) {
			t.Errorf("the JSON lacks %q: %q", detail, changes)
		}
	}
}

func TestEmergencyGrantThatBeganBeforeThePeriodCounts(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		fire := doc.Roles["root"]
		fire.Emergency = true
		fire.PlainKey = true
		doc.Roles["fire"] = fire
	})
	log := d.NewLog(statement.TimeOf(december) - 60)
	log.Open(asRoot(log.AddRequest("alice", "fire", "db1", "", `disk  C:\temp`)))
	log.Now += 120

	_, page := pageOf(t, d, log)
	wantText(t, page, `id="grants">1<`, `id="emergencies">1<`, "Full root without approval: alice", "Still to be reviewed: 1",
		`class="exact">disk  C:\temp<`)
}
