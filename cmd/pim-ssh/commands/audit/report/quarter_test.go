package report

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

var sample = flag.String("sample", "", "write the report of a year, or of a quarter with 600 hosts, to this `file`; choose one with -run")

// eventfulQuarter is a signed audit log with something for each section of the report.
type eventfulQuarter struct {
	*logtest.Quarter
	detector *alert.Detector
}

func newEventfulQuarter(t *testing.T, hosts, grants int) eventfulQuarter {
	q := eventfulQuarter{detector: alert.New(policyfile.DifferenceForAlert)}
	q.Quarter = logtest.NewQuarter(t, hosts, grants, func(doc *policy.Document) {
		doc.V = 5
		addUsers("yann", "zoe")(doc)
		doc.Alerts = map[policy.AlertRule]policy.AlertSetting{policy.FastApproval: {Severity: policy.Info}} // so the alerts stay open
		emergency := doc.Roles["root"]
		emergency.Emergency = true
		emergency.PlainKey = true
		emergency.Approvals.Count = 1
		doc.Roles["emergency-root"] = emergency
		for n := (grants + 9) / 10 * 10; n < brokertest.LoadUsers; n++ {
			delete(doc.People, brokertest.LoadUser(n))
			delete(doc.Roles, brokertest.LoadRole(n))
		}
	})

	q.on(1, func() { q.revise(func(doc *policy.Document) { doc.Breakglass = q.Custodians(3600) }) })
	q.on(12, q.drill)
	q.on(20, q.emergency)
	q.on(33, func() { q.block("zoe") })
	q.on(35, func() { q.revise(func(doc *policy.Document) { delete(doc.People, "zoe") }) })
	q.on(50, func() { q.breakGlass("db2", "e-3") })
	q.on(61, func() { q.revise(func(doc *policy.Document) { delete(doc.People, "yann") }) })
	q.on(70, func() { q.setMode("web2", statement.Observing) })
	q.on(75, q.acknowledge)
	q.on(80, func() { q.retire("web3") })
	q.At(q.Start.Add(80*statement.Day+12*hour), func() { q.remove("web3") })
	return q
}

// on schedules do for 10:00 on a day of the quarter.
func (q eventfulQuarter) on(day statement.Seconds, do func()) {
	q.At(q.Start.Add(day*statement.Day+10*hour), do)
}

func (q eventfulQuarter) revise(edit func(*policy.Document)) {
	next := q.SignPolicy(q.NextPolicy(edit), "dave")
	q.File(next)
	q.AdoptPolicy(next)
}

func (q eventfulQuarter) block(user statement.Person) {
	keys := q.Chain.Current().People[user].Keys
	q.File(q.Sign(statement.Block{Head: q.Head(statement.KindBlock, "dave"), Of: user, Keys: keys, Why: "left the company, HR-311"}, "dave"))
}

func (q eventfulQuarter) setMode(host statement.HostName, mode statement.Mode) {
	q.Report(host, statement.Report{What: statement.HostReady, Mode: mode, Version: "0.5.0"})
}

// retire has a host send one last report and then go silent.
func (q eventfulQuarter) retire(host statement.HostName) {
	q.setMode(host, statement.Enforcing)
	q.Hosts = lists.Without(q.Hosts, host)
}

func (q eventfulQuarter) remove(name statement.HostName) {
	host, _ := q.State.Host(name)
	identity := summary.Body[statement.Enrolment](host.Enrolment).Identity
	q.File(q.Sign(statement.Removal{Head: q.Head(statement.KindRemoval, "dave"), Name: name, Identity: identity, Why: "wiped"}, "dave"))
}

func (q eventfulQuarter) breakGlass(host statement.HostName, session string) statement.Hash {
	report := statement.Report{What: statement.HostEntered, Service: "sshd", Account: "breakglass", Session: session}
	for _, name := range []statement.Person{"c1", "c2"} {
		report.Items = append(report.Items, fmt.Sprintf("custodian: %s: %s", name, signtest.Public(q.Keys[name]).Fingerprint()))
	}
	entered := q.Report(host, report)
	report.What = statement.HostLeft
	report.Items = nil
	q.Report(host, report)
	return entered.Hash()
}

func (q eventfulQuarter) drill() {
	for _, host := range q.Hosts[:3] {
		q.File(q.Sign(statement.Drill{Head: q.Head(statement.KindDrill, "dave"), On: host, Custodians: []statement.Person{"c1", "c2"}}, "dave"))
		sessions := []statement.Hash{q.breakGlass(host, "e-1"), q.breakGlass(host, "e-2")}
		q.Report(host, statement.Report{What: statement.HostDrilled})
		for _, session := range sessions {
			q.File(q.Sign(statement.Review{Head: q.Head(statement.KindReview, "frank"), Entry: session, Reason: "quarterly drill"}, "frank"))
		}
	}
}

func (q eventfulQuarter) emergency() {
	request := q.SignRequest("alice", "emergency-root", "db1", hour, brokertest.Key(q.T), func(r *statement.Request) {
		r.Reason = "INC-42: the primary database is down"
	})
	q.File(request)
	id := string(broker.StemOf(request.Hash()).Grant())
	q.At(q.Time+hour, func() {
		q.Decide(fsm.TickAt(q.Time, nil))
		q.Report("db1", statement.Report{What: statement.GrantEnded, Grant: id})
		q.Report("db1", statement.Report{What: statement.ResidueFound, Grant: id, Items: []string{
			"planted: /etc/passwd:app: account, uid 998, gid 998, home /srv/app, shell /usr/sbin/nologin",
			"planted: /etc/shadow:app: password, none", "planted: /etc/sudoers.d/app: sudo rules, mode 0440"}})
		q.File(q.Sign(statement.Review{Head: q.Head(statement.KindReview, "carol"), Grant: id, Reason: "matches INC-42"}, "carol"))
	})
}

// detect raises the alerts for the events so far, as a broker does.
func (q eventfulQuarter) detect() []alert.Alert {
	log := tiles.Reader{Source: tiles.FromFS(os.DirFS(q.Dir)), Head: q.Written()}
	for index := q.detector.Events; index < log.Head.Size; index++ {
		leaf, err := log.Leaf(index)
		q.check(err)
		e, err := event.DecodeUnchecked(leaf)
		q.check(err)
		q.detector.Observe(e)
	}
	return q.detector.Alerts
}

func (q eventfulQuarter) acknowledge() {
	body := statement.Acknowledgement{Head: q.Head(statement.KindAcknowledgement, "frank"), Reason: "checked with the team"}
	for _, a := range q.detect() {
		if a.IsOpen() {
			body.Alerts = append(body.Alerts, a.ID)
		}
	}
	q.File(q.Sign(body, "frank"))
}

func (q eventfulQuarter) check(err error) {
	q.T.Helper()
	if err != nil {
		q.T.Fatal(err)
	}
}

// report returns the page for a month or a quarter.
func (q eventfulQuarter) report(name string) string {
	_, page := q.reportFor(flags{month: name})
	return page
}

// reportFor reads the log as audit report does with these flags, and returns the period and the HTML page.
func (q eventfulQuarter) reportFor(f flags) (*period, string) {
	env := envAt(time.Now())
	config := reader.Config{Chain: func() policy.Chain { return q.Chain }, Checkpoints: q.T.TempDir(), Getenv: os.Getenv, Now: time.Now,
		Warn: q.T.Logf, Progress: func(task string, total uint64) reader.Progress { return env.Term.Progress(task, total) }}
	logs, err := reader.OpenCopy(q.T.Context(), config, q.Dir, os.DirFS(q.Dir))
	q.check(err)

	m, err := f.period(env)
	q.check(err)
	m.chain = q.Chain
	events := m.selection()
	q.check(events.Open(q.T.Context(), logs))
	q.check(m.read(q.T.Context(), env, &events))
	if q.detector != nil {
		m.addAlerts(q.detect())
	}

	var page strings.Builder
	q.check(m.render(&page, events.Basis().LogHead))
	return m, page.String()
}

func TestQuarterlyReportSummarizesCoverageRootAccessAndOffboarding(t *testing.T) {
	hosts := 6
	grants := 10
	if *sample != "" {
		hosts = 600
		grants = 120
	}
	q := newEventfulQuarter(t, hosts, grants)
	q.Write()
	page := q.report(q.Name)
	if *sample != "" {
		q.check(os.WriteFile(*sample, []byte(page), 0o600))
	}

	first, _, _ := strings.Cut(page, "<h2")
	wantText(t, first, fmt.Sprintf("complete for %d of %d hosts; web3 lacks 2 hours.", hosts-1, hosts), "Verdict: <b>incomplete",
		"Full root: alice, bob.", fmt.Sprintf(`id="approved">%d<`, grants), fmt.Sprintf(`id="sudo-runs">%d<`, grants*logtest.RunsPerGrant),
		`id="emergencies">1<`, `id="sessions">1<`, "Still to be reviewed: 1.", `id="changes">2<`, `id="cut-off">1<`,
		"yann (removed, not blocked)",
		"<strong>web2</strong> had stopped", `id="removed">1</b> (web3)`, `id="revisions">3<`, `id="reviews">1<`,
		"passed on 3 of 3 hosts", "closed by frank", "!could not be completed", "Held full root: alice.")
	wantText(t, page, "approvers</thead>\n<tr><td>emergency-root", fmt.Sprintf(">%d<td>key: backup", hosts-1), "policy: bob, carol, gwen")
	if n := strings.Count(page, "<br>fast_approval"); n != maxExamples {
		t.Errorf("%d alerts of one rule are listed", n)
	}
}

func TestReportShowsLastKnownModeOfHostSilentAllMonth(t *testing.T) {
	q := eventfulQuarter{logtest.NewQuarter(t, 2, 0, addUsers("zoe")), alert.New(policyfile.DifferenceForAlert)}
	q.on(3, func() { q.retire("web1") })
	q.on(80, func() { q.revise(func(doc *policy.Document) { delete(doc.People, "zoe") }) })
	q.Write()

	page := q.report(q.Start.Add(40 * statement.Day).Std().Format("2006-01"))
	wantText(t, page, "<td>web1 <td>enforcing as last reported on "+date(q.Start.Add(3*statement.Day+10*hour)),
		`id="enforcing">1</b> of <b id="hosts">2<`, "in policy revision 1.")
}

func TestReportDatesOffboardingFromABlockInAnEarlierMonth(t *testing.T) {
	q := eventfulQuarter{logtest.NewQuarter(t, 2, 0, addUsers("zoe")), alert.New(policyfile.DifferenceForAlert)}
	q.on(3, func() { q.block("zoe") })
	q.on(40, func() { q.revise(func(doc *policy.Document) { delete(doc.People, "zoe") }) })
	q.Write()

	page := q.report(q.Start.Add(40 * statement.Day).Std().Format("2006-01"))
	wantText(t, page, "cut off: zoe ("+q.Start.Add(3*statement.Day).Std().Format(time.DateOnly), "!not blocked")
}
