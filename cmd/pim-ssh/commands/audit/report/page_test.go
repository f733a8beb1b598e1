package report

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

var keep = flag.String("keep", "", "write the company's page to this file, to look at it")

var december = time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)

func pageOf(t *testing.T, d *brokertest.Deployment, log *brokertest.Log) (*period, string) {
	m := calendarPeriod("December 2026", december, 1)
	m.chain = d.Chain
	follower := summary.NewFollower(d.Chain)
	accesses := summary.NewAccesses(summary.Question{Since: m.since})
	for _, e := range log.Events {
		if e.Head().At < m.since.Add(-leadIn) && !event.ChangesEnrolment(e) {
			continue
		}
		row, _ := follower.Row(e)
		accesses.Add(e, row)
		m.add(e, row)
	}
	m.Now = log.Now
	m.noteFleet(follower)
	for _, a := range accesses.Answer(follower, log.Now) {
		m.addAccess(a)
	}
	var page strings.Builder
	if err := m.render(&page, statement.LogHead{Size: uint64(len(log.Events))}); err != nil {
		t.Fatal(err)
	}
	return m, page.String()
}

func TestMonthlyReportComputesGrantCountsAndApprovalTimes(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(statement.TimeOf(december) - 3601)
	log.Open(log.AddRequest("erin", "db-admin", "db1", "", "in November"), "bob")
	log.Report("db1", statement.Report{What: statement.HostPrivileges, Items: []string{"key: a: x", "key: b: x"}})
	log.Now += 3600
	for minutes := range statement.Time(20) {
		g := log.AddRequest("alice", "db-admin", "db1", "", "work")
		log.Now += 60 * (minutes + 1)
		log.Open(g, "bob")
	}
	log.Now = log.Now.Add(2 * statement.Day)
	log.Report("db1", statement.Report{What: statement.HostPrivileges, Items: []string{"key: a: x"}})
	log.Open(log.AddRequest("alice", "web-deploy", "web1", "", "work"))
	m, page := pageOf(t, d, log)
	for _, want := range []string{`id="grants">21<`, "these are 10m and 19m",
		`id="approved">20</b>, by bob`, `db-admin<td class="n">1 of 2`, `"names">erin<`} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %s", want)
		}
	}
	r := m.result("")
	if got := fmt.Sprint(r.StandingByDay, r.UnapprovedByDay, r.GrantsByHour["db-admin"][0]); got != "[2 2 1] [0 0 1] 10" {
		t.Errorf("by day and hour: %s", got)
	}
}

func TestTheReportListsEveryPermanentAdmin(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		brokertest.NewProvider(t, "corp").AddTo(doc)
		doc.AuditorGroups = []policy.Name{"corp:audit"}
		doc.Stewards.People = []statement.Person{"carol", "dave"}
	})
	second := d.SignPolicy(d.NextPolicy(func(doc *policy.Document) { doc.Breakglass = d.Custodians(3600) }), "dave")
	d.AdoptPolicy(second)
	log := d.NewLog(statement.TimeOf(december))
	log.Add(&event.PolicyAdopted{Revision: 2, Proof: second})
	_, page := pageOf(t, d, log)
	for _, want := range []string{"steward <td>carol, dave <td>any key", "operator <td>dave ", "auditor <td>frank, corp:audit ",
		"custodian <td>c1, c2, c3 <td>break-glass key <td>any 2 together: become root"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %s", want)
		}
	}
}

func TestReportSaysSSOGroupsAndWorkloadsAreNotCountedAsUsers(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		brokertest.NewProvider(t, "corp").AddTo(doc)
		doc.Machines = map[statement.Person]policy.Machine{"deploy": {Issuer: "corp", Lasts: 3600,
			Claims: map[string]string{"repository_id": "42"}}}
		role := doc.Roles["db-admin"]
		role.Eligible = []policy.Name{"corp:dba", "deploy"}
		role.Sudo = nil
		doc.Roles = map[statement.RoleName]policy.Role{"db-admin": role}
	})
	log := d.NewLog(statement.TimeOf(december))
	log.Open(log.AddRequest("zoe@corp", "db-admin", "db1", "", "work"), "bob")
	_, page := pageOf(t, d, log)
	wantText(t, page, "Eligible:</b> corp:dba, deploy", "are not counted: corp:dba, deploy", `id="users">1<`, "<b>0</b> listed users",
		"!0 of 0")
}

func TestReportStopsCountingStandingPrivilegesOfARemovedPoolHost(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(statement.TimeOf(december))
	log.Report("web-1", statement.Report{What: statement.HostPrivileges, Items: []string{"key: a: x"}})
	log.Now = log.Now.Add(statement.Day)
	log.Add(&event.HostDropped{PoolHost: event.PoolHost{Host: "web-1"}})
	if m, _ := pageOf(t, d, log); fmt.Sprint(m.standingByDay) != "[1 0]" {
		t.Errorf("by day: %v", m.standingByDay)
	}
}

func TestReportSummaryFlagsIncompleteHostScans(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(statement.TimeOf(december))
	log.Report("db1", statement.Report{What: statement.HostPrivileges, Items: []string{"unknown: files: the scan stopped"}})
	log.Report("db1", statement.Report{What: statement.ResidueFound, Grant: "g-a", Items: []string{"unknown: after: the scan stopped"}})
	_, page := pageOf(t, d, log)
	wantText(t, page, "Incomplete checks for such changes: 1.", "The list of standing privileges is incomplete for db1")
}

func TestReportEscapesHostileHTML(t *testing.T) {
	c := brokertest.NewCompany(t, 1, statement.TimeOf(december).Add(-60*statement.Day), 90)
	hostile := "</table><script>alert(1)</script><img/src=x>\u202e" + strings.Repeat("W", 120)
	g := c.AddRequest("p001", "emergency-root", "h0", "", hostile)
	c.Open(g)
	c.Events[len(c.Events)-1].(*event.GrantOpened).Grant.From = 1 // the first of the grants
	c.Add(&event.GrantRevoked{Grant: g.ID, Why: broker.Reason{Text: hostile}},
		&event.GrantReviewed{Grant: g.ID, Person: "frank", Proof: brokertest.Unsigned(statement.Review{Reason: hostile})})
	for _, what := range []statement.ReportWhat{"residue", "entered", "drilled"} {
		c.Report("h0", statement.Report{What: what, Service: "sshd", Account: `CORP\SQL`, Command: hostile,
			Items: []string{hostile}})
	}
	c.Report("h0", statement.Report{What: statement.CommandRan, Service: "sudo", Account: `CORP\SQL`, Command: hostile})
	_, page := pageOf(t, c.Deployment, c.Log)
	if n := strings.Count(page, "&lt;script&gt;"); n != 8 {
		t.Errorf("the text stands %d times", n)
	}
	for _, active := range []string{"<script", "<img", "\u202e", "://", "ZgotmplZ"} {
		if strings.Contains(page, active) {
			t.Errorf("the page has %q", active)
		}
	}
	if *keep != "" && os.WriteFile(*keep, []byte(page), 0o600) != nil {
		t.Error("not kept")
	}
}

// asRoot lets a grant log in as root.
func asRoot(g broker.Grant) broker.Grant {
	g.Accounts = []statement.Account{"root"}
	return g
}

func addUsers(names ...statement.Person) func(*policy.Document) {
	return func(doc *policy.Document) {
		for _, name := range names {
			key := signtest.Public(signtest.Ed25519(string(name)))
			doc.People[name] = policy.PersonEntry{Account: statement.Account(name), Keys: []statement.Key{key}}
		}
	}
}

func revise(d *brokertest.Deployment, log *brokertest.Log, edit func(*policy.Document)) {
	next := d.SignPolicy(d.NextPolicy(edit), "dave")
	d.AdoptPolicy(next)
	log.Add(&event.PolicyAdopted{Revision: d.Chain.Current().Revision, Proof: next})
}

func TestUnreadableArchiveMakesAccessReviewsIncompleteOnlyIfARoleHasThem(t *testing.T) {
	for _, review := range []*policy.EligibilityReview{nil, {Every: 90 * statement.Day, Within: statement.Day, By: []policy.Name{"carol"}}} {
		d := brokertest.New(t, func(doc *policy.Document) {
			role := doc.Roles["db-admin"]
			role.Review = review
			doc.Roles["db-admin"] = role
		})
		m, _ := pageOf(t, d, d.NewLog(statement.TimeOf(december)))
		m.finishReviews(false)
		if got := m.AccessReviews.Incomplete; got != (review != nil) {
			t.Errorf("with the review %+v, the report says that answers may be missing: %t", review, got)
		}
	}
}

func TestReportSummaryCountsSecurityKeysWithoutPINSeparately(t *testing.T) {
	d := brokertest.New(t, nil)
	m, _ := pageOf(t, d, d.NewLog(statement.TimeOf(december)))
	for _, method := range []policy.FactorKind{policy.SecurityKeyTouch, policy.SecurityKey} {
		m.countGrant(&summary.Access{Kind: summary.ByGrant, Person: "alice", Role: "db-admin", MFA: summary.RequiredMFA(method)})
	}
	var page strings.Builder
	if err := m.render(&page, statement.LogHead{}); err != nil {
		t.Fatal(err)
	}
	wantText(t, page.String(), `<b id="mfa">1</b>`, `no PIN: <b id="touch-only">1</b>`)
}
