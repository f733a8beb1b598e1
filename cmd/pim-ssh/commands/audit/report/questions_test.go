package report

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

const hour = 3600

func TestEveryoneWhoWasEligibleInThePeriodIsListed(t *testing.T) {
	start := statement.TimeOf(december)
	setEligible := func(doc *policy.Document, names ...policy.Name) {
		role := doc.Roles["db-admin"]
		role.Eligible = names
		role.Dated = []policy.Eligibility{{Who: "early", Until: start}, {Who: "late", From: start.Add(40 * statement.Day)}}
		doc.Roles["db-admin"] = role
	}
	d := brokertest.New(t, func(doc *policy.Document) {
		addUsers("early", "late", "yann", "zoe")(doc)
		setEligible(doc, "alice", "zoe")
	})
	log := d.NewLog(start - 1)
	log.Now = start.Add(statement.Day)
	revise(d, log, func(doc *policy.Document) { setEligible(doc, "alice", "yann") })

	_, page := pageOf(t, d, log)
	wantText(t, page, "Eligible:</b> alice, yann (from 2026-12-02), zoe (until 2026-12-02)<", `id="revisions">1<`,
		"Limited eligibility: late from 2027-01-10")
}

func TestEachHostIsListedWithItsMode(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(statement.TimeOf(december) - hour)
	enrol := func(host statement.HostName) statement.Key {
		key := brokertest.Key(t)
		log.Add(&event.HostEnrolled{Host: host, Proof: d.Enrolment(host, "db", key)})
		return signtest.Public(key)
	}
	report := func(mode statement.Mode, hosts ...statement.HostName) {
		for _, host := range hosts {
			log.Report(host, statement.Report{What: statement.HostReady, Mode: mode})
		}
	}
	identities := map[statement.HostName]statement.Key{}
	for _, host := range []statement.HostName{"fine", "paused", "released", "quiet", "gone", "earlier", "wiped"} {
		identities[host] = enrol(host)
		report(statement.Enforcing, host)
	}
	remove := func(host statement.HostName) {
		log.Add(&event.HostRemoved{Host: host, Proof: brokertest.Unsigned(statement.Removal{Name: host, Identity: identities[host]})})
	}
	remove("earlier")
	log.Now += 49 * hour
	report(statement.Observing, "paused", "released")
	report(statement.Enforcing, "wiped")
	log.Now += 3 * hour
	report(statement.Enforcing, "fine", "paused")
	remove("gone")
	remove("wiped")
	enrol("wiped")

	_, page := pageOf(t, d, log)
	wantText(t, page, `id="enforcing">2</b> of <b id="hosts">6<`, `id="observing">1<`, `id="silent">2<`, `id="removed">2</b> (gone, wiped)`,
		"Removed on 2026-12-03 03:00. Enrolled again.",
		"<td>quiet <td>enforcing as last reported on 2026-11-30 23:00", "<td>wiped <td>unknown", "!<td>earlier",
		"<td>paused <td>enforcing\n<td>Stopped enforcing on 2026-12-03 00:00. Did not enforce for 3 hours.", `"names">fine<`)
}

func TestReportShowsTheSameChangeOnSeveralHostsAsOneRow(t *testing.T) {
	d := brokertest.New(t, addUsers("yann", "zoe"))
	log := d.NewLog(statement.TimeOf(december))
	open := func(user statement.Person, role statement.RoleName) string {
		g := log.AddRequest(user, role, "db1", "", "work")
		g.Hosts = append(g.Hosts, "db2")
		if role == "root" {
			g = asRoot(g)
		}
		log.Open(g, "bob")
		return string(g.ID)
	}
	found := func(host statement.HostName, grant string, r hostprivileges.Leftovers) {
		log.Now += 60
		log.Report(host, statement.Report{What: statement.ResidueFound, Grant: grant, Items: r.Items(100)})
	}
	useradd := []string{"planted: /etc/passwd:app: account, uid 998", "planted: /etc/shadow:app: password, none",
		"planted: /etc/group:app: group, gid 998, members ", "planted: /etc/gshadow:app: group password",
		"planted: /home/app/.bashrc: shell start, mode 0644"}
	yann := open("yann", "db-admin")
	zoe := open("zoe", "root")
	idle := open("erin", "db-admin")
	for _, host := range []statement.HostName{"db1", "db2"} {
		found(host, yann, hostprivileges.Leftovers{Findings: useradd, Beside: zoe + ", " + idle})
		found(host, idle, hostprivileges.Leftovers{Findings: useradd, Beside: zoe, Cleared: "nothing ran"})
		found(host, zoe, hostprivileges.Leftovers{Findings: useradd, Beside: yann})
	}

	_, page := pageOf(t, d, log)
	wantText(t, page, `id="changes">1<`, "!planted",
		"<td>db1, db2 <td>account app added (uid 998)\n<td><div>with root: zoe (root)</div><div>with other access: yann (db-admin)</div>")

	more := append(useradd, "planted: /home/app/.ssh/authorized_keys: keys", "changed: /etc/shadow:root: password, set", "unknown: /opt: too large")
	found("db1", open("alice", "root"), hostprivileges.Leftovers{Findings: more})
	_, page = pageOf(t, d, log)
	wantText(t, page, `id="changes">4<`, "authorized_keys added", "/etc/shadow:root changed", "could not complete 1 check")
}

func FuzzDescribeChanges(f *testing.F) {
	f.Add("planted: /etc/passwd:app: account, uid 998", "planted: /etc/shadow:app: password, none")
	f.Fuzz(func(t *testing.T, first, second string) {
		found := statement.Residue{Findings: []statement.Finding{statement.ParseFinding(first), statement.ParseFinding(second)}}
		if lines := describeChanges(found); (len(lines) == 0) != found.IsUnknown() {
			t.Errorf("got %q", lines)
		}
	})
}

func TestLateHostReportIsCountedInPeriodWhenItHappened(t *testing.T) {
	d := brokertest.New(t, nil)
	start := statement.TimeOf(december)
	log := d.NewLog(start)
	log.Report("db1", statement.Report{What: statement.CommandRan, At: start - 1, Command: "/bin/november"})
	log.Now = start.Add(32 * statement.Day)
	log.Report("db1", statement.Report{What: statement.CommandRan, At: start + 1, Command: "/bin/december"})
	log.Report("db1", statement.Report{What: statement.HostEntered, At: start + 2, Service: "login", Session: "e-1"})
	log.Add(&event.EntryReviewed{Host: "db1", Session: "e-1", Person: "frank", Proof: brokertest.Unsigned(statement.Review{})})

	_, page := pageOf(t, d, log)
	wantText(t, page, "/bin/december", "!/bin/november", `id="sessions">1<`, "reviewed by frank", `id="reviews">0<`)
}

func TestReportStatesSizeOfEachAuditLogGap(t *testing.T) {
	start := statement.TimeOf(december)
	gap := func(host statement.HostName, from, until statement.Time) verdict.Reason {
		return verdict.Reason{Host: host, Code: reader.HostSilent, From: start + from*hour, Until: start + until*hour}
	}
	for want, reasons := range map[string][]verdict.Reason{
		"is complete for 600 of 600 hosts.":                           nil,
		"is complete for 599 of 600 hosts; web7 lacks 2 hours.":       {gap("web7", -5, 2)},
		"599 of 600 hosts; web7 lacks 6 hours.":                       {gap("web7", 2, 3), gap("web7", 1, 5), gap("web7", 4, 6), gap("web7", 9, 10)},
		"598 of 600 hosts; web7 lacks 31 days, db1 lacks 60 minutes.": {gap("db1", 1, 2), gap("web7", 0, 2000)},
		"web7 lacks up to 3 hours.":                                   {{Host: "web7", Code: reader.HostSilent, Until: start + 3*hour}},
		"web7 lacks 1 grant.":                                         {{Host: "web7", Code: reader.GrantMissing, From: start}},
		"The whole audit log lacks 4 hours. Apart from that":          {{Code: reader.Restored, From: start + hour, Until: start + 5*hour}},
		"599 of 600 hosts; db1 lacks up to 31 days.":                  {{Host: "db1", Code: "running", Grant: "g-1", From: start}},
		"db1 lacks 1 detail, such as a recording.":                    {{Host: "db1", Code: "unrecorded", Grant: "g-1", From: start}},
		"complete for 600 of 600 hosts.":                              {{Host: "db1", Grant: "g-still-open", From: start, VerifiedUpTo: start + hour}},
	} {
		m := calendarPeriod("December 2026", december, 1)
		m.Now = m.until + hour
		m.hosts["db1"] = &host{}
		for n := range 599 {
			m.hosts[statement.HostName(fmt.Sprint("web", n))] = &host{}
		}
		m.Verdict = verdict.Of(reasons...)
		m.noteGaps()
		if got := m.Coverage.Summary(); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestHostTotalInTheReportExcludesAPoolHostThatWasRemovedEarlier(t *testing.T) {
	m := calendarPeriod("December 2026", december, 1)
	m.Now = m.until
	m.hosts["db1"] = &host{}
	m.Verdict = verdict.Of(verdict.Reason{Host: "pool1", Code: reader.HostSilent, From: m.since, Until: m.since + 2*hour})
	m.noteGaps()
	wantText(t, m.Coverage.Summary(), "complete for 1 of 1 host; the former host pool1 lacks 2 hours.")
}

func TestReportDoesNotClaimCompleteCoverageOfHostsItCouldNotCheck(t *testing.T) {
	m := calendarPeriod("December 2026", december, 1)
	m.hosts["db1"] = &host{}
	m.Verdict = verdict.Of(verdict.Reason{State: verdict.Incomplete, Code: reader.EventsNotChecked})
	m.noteGaps()
	wantText(t, m.Coverage.Summary(), "!complete for", "could not be checked")
}

func TestReportListsWhoGotRootWithoutApprovalAndWhen(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(statement.TimeOf(december) - 1)
	log.Now += 1 + hour
	revise(d, log, func(doc *policy.Document) {
		role := doc.Roles["root"]
		role.Approvals = policy.Approvals{None: true}
		role.PlainKey = true
		doc.Roles["root"] = role
	})
	log.Open(asRoot(log.AddRequest("alice", "root", "db1", "", "work")))

	_, page := pageOf(t, d, log)
	wantText(t, page, "Full root without approval: alice.", "From 2026-12-01 01:00: Gives full root")
}

func TestBreakGlassSessionOfAnotherMonthIsListedButNotCounted(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(statement.TimeOf(december))
	log.Report("db1", statement.Report{What: statement.HostEntered, At: log.Now - hour, Service: "login", Session: "e-1"})
	log.Report("db1", statement.Report{What: statement.HostLeft, At: log.Now - hour + 60, Service: "login", Session: "e-1"})

	_, page := pageOf(t, d, log)
	wantText(t, page, `id="sessions">0<`, "dated outside it: 1.", "console session e-1@db1", "Still to be reviewed: 1.")
}
