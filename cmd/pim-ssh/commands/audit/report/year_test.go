package report

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// year is a signed audit log that covers a year starting in mid-month, and a margin before and after it. Days are counted
// from the first policy, so the year runs from day 41 to day 406 or 407.
//
// Each step also updates the expected figures, users and grants, without using any of the report's code.
type year struct {
	eventfulQuarter
	since, until statement.Time
	provider     *brokertest.Provider

	figures map[string]int // the expected counts, by their HTML ID in the report
	users   map[statement.Person]bool
	grants  []string
}

func newYear(t *testing.T) *year {
	now := time.Now().UTC()
	until := time.Date(now.Year(), now.Month()-1, 15, 0, 0, 0, 0, time.UTC)
	y := &year{since: statement.TimeOf(until.AddDate(-1, 0, 0)), until: statement.TimeOf(until),
		provider: brokertest.NewProvider(t, "corp"), figures: map[string]int{}, users: map[statement.Person]bool{}}
	y.detector = alert.New(policyfile.DifferenceForAlert)
	const rules = 10 // the last under which brokers grant a role to a user whom its review has removed
	y.Quarter = logtest.NewPeriod(t, rules, y.since.Add(-40*statement.Day), y.until.Add(5*statement.Day), 2, 0, y.firstPolicy)
	return y
}

func (y *year) firstPolicy(doc *policy.Document) {
	for n := range brokertest.LoadUsers {
		delete(doc.People, brokertest.LoadUser(n))
		delete(doc.Roles, brokertest.LoadRole(n))
	}
	doc.Expires = y.since.Add(300 * statement.Day)
	y.provider.AddTo(doc)

	dba := doc.Roles["db-admin"]
	dba.Eligible = []policy.Name{"corp:dba", "erin"}
	dba.Sudo = dba.Sudo[:1]
	dba.Trusts = []statement.IssuerName{"corp"}
	dba.Factors.Ask = policy.SignInFactor
	dba.Review = &policy.EligibilityReview{Every: 120 * statement.Day, Within: 50 * statement.Day, By: []policy.Name{"carol", "gwen"}}
	doc.Roles["dba"] = dba

	root := doc.Roles["root"]
	root.Factors.Ask = policy.TOTP
	doc.Roles["root"] = root

	emergency := doc.Roles["db-admin"]
	emergency.Emergency = true
	emergency.PlainKey = true
	doc.Roles["emergency"] = emergency
}

// day returns the start of a day.
func (y *year) day(n statement.Seconds) statement.Time { return y.Start.Add((n - 1) * statement.Day) }

// on schedules do for 10:00 on a day.
func (y *year) on(day statement.Seconds, do func()) { y.At(y.day(day)+10*hour, do) }

func (y *year) isInside() bool { return y.Time >= y.since && y.Time < y.until }

func (y *year) count(figures ...string) {
	for _, figure := range figures {
		if y.isInside() {
			y.figures[figure]++
		}
	}
}

// fileWithCode files a signed message as if the broker had accepted its TOTP code.
func (y *year) fileWithCode(p statement.Proof) {
	command, err := fsm.CommandFor(p, y.Time)
	y.check(err)
	command.Checks.Code = &broker.CodeCheck{Right: true, Step: uint64(y.Time / 30), Seed: statement.HashOf([]byte("seed"))}
	y.Decide(command)
}

// fileRequest files a request. An SSO user first logs in with MFA.
func (y *year) fileRequest(user statement.Person, role statement.RoleName, host statement.HostName) statement.Proof {
	if name, issuer := user.CutIssuer(); issuer != "" {
		key := brokertest.Key(y.T)
		at := int64(y.Time)
		y.SignedIn(user, key, y.provider.SignIn(y.Chain.Deployment(), string(name), key,
			brokertest.Claims{"groups": []string{"dba"}, "amr": []string{"mfa"}, "auth_time": at, "iat": at, "exp": at + hour}))
	}
	if role != "root" {
		request := y.SignRequest(user, role, host, hour, brokertest.Key(y.T), nil)
		y.File(request)
		return request
	}
	request := y.SignRequest(user, role, host, hour, brokertest.Key(y.T), func(r *statement.Request) { r.Code = "123456" })
	y.fileWithCode(request)
	return request
}

// grant logs a grant of one hour with a login and a sudo run, and returns its ID.
func (y *year) grant(user statement.Person, role statement.RoleName, approvers ...statement.Person) string {
	host := cmp.Or(map[statement.RoleName]statement.HostName{"web-deploy": "web1"}[role], "db1")
	request := y.fileRequest(user, role, host)
	for _, approver := range approvers {
		y.File(y.Approve(approver, request, nil))
	}
	id := string(broker.StemOf(request.Hash()).Grant())

	account := y.Chain.Current().Roles[role].Accounts[0]
	login := statement.Report{What: statement.SessionOpened, Grant: id, Session: fmt.Sprint("s-", y.State.Index()), Service: "sshd", Account: account}
	y.Report(host, login)
	if role != "web-deploy" {
		y.Report(host, brokertest.Batch(brokertest.SudoRuns(id, account, int(y.State.Index()), 1, y.Time)...))
		y.count("sudo-runs")
	}
	y.At(y.Time+hour, func() {
		y.Decide(fsm.TickAt(y.Time, nil))
		login.What = statement.SessionClosed
		y.Report(host, login)
		y.Report(host, statement.Report{What: statement.GrantEnded, Grant: id})
	})

	y.count("grants")
	y.count(map[statement.RoleName][]string{"dba": {"mfa"}, "root": {"mfa", "unproven-mfa"}, "emergency": {"emergencies"}}[role]...)
	if len(approvers) > 0 {
		y.count("approved")
	}
	if y.isInside() {
		y.users[user] = true
		y.grants = append(y.grants, id)
	}
	return id
}

func (y *year) attest(by statement.Person, keep bool, role statement.RoleName, users ...statement.Person) {
	why := map[bool]string{true: "still on the team", false: "moved to sales"}[keep]
	y.File(y.Sign(statement.Attestation{Head: y.Head(statement.KindAttestation, by), Role: role, People: users, Keep: keep, Reason: why}, by))
}

func (y *year) revise(edit func(*policy.Document)) {
	y.eventfulQuarter.revise(func(doc *policy.Document) {
		doc.Expires = y.Time.Add(300 * statement.Day)
		edit(doc)
	})
	y.count("revisions")
}

// plan schedules the year's events. The access reviews of the role dba begin on days 0, 120, 240 and 360, and are due 50
// days later. As the events run, the returned list collects each grant that a user got after a reviewer had asked to
// remove that user from the role.
func (y *year) plan() (afterRemove *[]string) {
	const keep, remove = true, false
	afterRemove = new([]string)
	flag := func(grant string) { *afterRemove = append(*afterRemove, grant) }

	y.on(1, func() {
		y.fileWithCode(y.Sign(statement.Factor{Head: y.Head(statement.KindFactor, "alice"), Action: statement.EnrolFactor,
			Sealed: []byte("seed"), First: "123456"}, "alice"))
	})
	y.on(2, func() { y.grant("zoe@corp", "dba", "bob") })
	y.on(3, func() { y.grant("yann@corp", "dba", "bob") })
	y.on(4, func() { y.grant("xena@corp", "dba", "bob") })
	y.on(10, func() { y.attest("carol", remove, "dba", "yann@corp") })
	y.on(40, func() { y.grant("yann@corp", "dba", "bob") }) // on the last day before the year
	y.on(41, func() { y.grant("alice", "db-admin", "bob") })
	y.on(45, func() { y.attest("gwen", keep, "dba", "erin", "zoe@corp") })
	y.on(60, func() { flag(y.grant("yann@corp", "dba", "carol")) })
	y.on(70, func() { y.grant("erin", "web-deploy") })
	y.on(80, func() {
		request := y.fileRequest("erin", "db-admin", "db1")
		y.File(y.Approve("bob", request, func(d *statement.Decision) {
			d.Verdict = statement.Deny
			d.Reason = "not during the freeze"
		}))
		y.count("denied")
	})
	y.on(90, func() { y.grant("alice", "root", "bob", "carol") })

	y.on(125, func() { y.attest("carol", keep, "dba", "erin", "zoe@corp") })
	y.on(126, func() { y.attest("gwen", remove, "dba", "xena@corp", "zoe@corp") }) // the reviewers disagree about zoe
	y.on(130, func() { flag(y.grant("zoe@corp", "dba", "bob")) })
	y.on(175, func() { y.attest("carol", keep, "dba", "yann@corp") }) // late
	y.on(180, func() { y.grant("yann@corp", "dba", "bob") })
	y.on(190, func() { y.grant("walt@corp", "dba", "bob") }) // after the deadline, so he is due only in the next round

	y.on(200, func() {
		y.revise(func(doc *policy.Document) {
			root := doc.Roles["root"]
			root.Review = &policy.EligibilityReview{Every: 365 * statement.Day, Within: 14 * statement.Day, By: []policy.Name{"carol"}}
			doc.Roles["root"] = root
		})
	})
	y.on(205, func() { y.attest("carol", keep, "root", "alice") })
	y.on(210, func() {
		id := y.grant("alice", "emergency")
		y.At(y.Time+2*hour, func() {
			y.File(y.Sign(statement.Review{Head: y.Head(statement.KindReview, "carol"), Grant: id, Reason: "matches INC-42"}, "carol"))
			y.count("reviews")
		})
	})
	y.on(250, func() { y.attest("gwen", keep, "dba", "erin", "walt@corp", "yann@corp", "zoe@corp") })
	y.on(260, func() { y.grant("zoe@corp", "dba", "gwen") })
	y.on(300, func() {
		y.block("mallory") // this blocks only her keys, so she can still log in with SSO and is not cut off
		y.count("blocks")
	})
	y.on(301, func() { y.revise(func(doc *policy.Document) { delete(doc.People, "mallory") }) })

	y.on(370, func() { y.grant("walt@corp", "dba", "bob") })
	y.on(380, func() { y.attest("carol", keep, "dba", "erin") })
	y.on(408, func() { y.attest("carol", keep, "dba", "zoe@corp") }) // after the year
	y.on(409, func() { y.grant("alice", "root", "bob", "carol") })
	return afterRemove
}

// rounds describes each round of access reviews in one line, with day numbers instead of times.
func (y *year) rounds(reviews accessReviews) (lines []string) {
	day := func(at statement.Time) statement.Seconds { return at.Sub(y.day(0)) / statement.Day }
	for _, r := range reviews.Rounds {
		line := fmt.Sprintf("%s %d-%d open=%t %v:", r.Role, day(r.Start), day(r.Deadline), r.IsOpen, r.Users)
		for _, a := range r.Answers {
			line += fmt.Sprintf(" %d %s keep=%t %v;", day(a.At), a.By, a.Keep, a.Users)
		}
		lines = append(lines, fmt.Sprint(line, " missing ", r.NotReviewed))
	}
	return lines
}

func wantList[T comparable](t *testing.T, what string, got []T, want ...T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s:\n got %#v\nwant %#v", what, got, want)
	}
}

func TestAuditReportHasExpectedFiguresForYearOfEvents(t *testing.T) {
	y := newYear(t)
	afterRemove := y.plan()
	y.Write()
	p, page := y.reportFor(flags{since: y.since.Std().Format(time.DateOnly), until: y.until.Std().Format(time.DateOnly)})
	if *sample != "" {
		y.check(os.WriteFile(*sample, []byte(page), 0o600))
	}

	result := p.result("")
	reviews := result.AccessReviews
	wantList(t, "grants", result.Grants, y.grants...)
	wantList(t, "rounds", y.rounds(reviews),
		"dba 0-50 open=false [erin xena@corp yann@corp zoe@corp]: 10 carol keep=false [yann@corp]; 45 gwen keep=true [erin zoe@corp]; "+
			"missing [xena@corp]",
		"dba 120-170 open=false [erin xena@corp yann@corp zoe@corp]: 125 carol keep=true [erin zoe@corp]; "+
			"126 gwen keep=false [xena@corp zoe@corp]; 175 carol keep=true [yann@corp]; missing []",
		"dba 240-290 open=false [erin walt@corp yann@corp zoe@corp]: 250 gwen keep=true [erin walt@corp yann@corp zoe@corp]; missing []",
		"dba 360-410 open=true [erin walt@corp zoe@corp]: 380 carol keep=true [erin]; missing [walt@corp zoe@corp]",
		"root 200-214 open=false [alice bob]: 205 carol keep=true [alice]; missing [bob]")
	wantList(t, "roles without a review", reviews.Without, "db-admin", "emergency", "root", "web-deploy")
	var flagged []string
	for _, g := range reviews.AfterRemove {
		flagged = append(flagged, string(g.ID))
	}
	wantList(t, "grants after a removal", flagged, *afterRemove...)

	wantText(t, page, "past its deadline: xena@corp for dba, bob for root.", "!the policy expires")
	want := map[string]int{"users": len(y.users), "after-remove": len(*afterRemove), "rounds": 5, "to-review": 17, "reviewed": 13,
		"late": 1, "not-yet-due": 2,
		"without-review": 4, "hosts": 2, "enforcing": 2, "observing": 0, "silent": 0, "removed": 0, "sessions": 0, "changes": 0,
		"drills": 0, "cut-off": 0, "alerts": 0, "open-alerts": 0}
	maps.Copy(want, y.figures)
	for _, a := range y.detector.Alerts {
		if a.At >= y.since && a.At < y.until {
			want["alerts"]++
			if a.IsOpen() {
				want["open-alerts"]++
			}
		}
	}
	got := map[string]int{}
	for _, match := range regexp.MustCompile(`<b id="([a-z-]+)">(\d+)<`).FindAllStringSubmatch(page, -1) {
		got[match[1]], _ = strconv.Atoi(match[2])
	}
	if !maps.Equal(got, want) {
		t.Errorf("figures:\n got %v\nwant %v", got, want)
	}
	wantText(t, page, "Verdict: <b>verified", "Never reviewed: bob.", "Not yet reviewed: walt@corp, zoe@corp.", "bob for root",
		"began "+date(y.day(0))+"<br>due "+date(y.day(50)), date(y.day(175)+10*hour)+" <strong>(late)</strong>, carol: <b>keep</b> yann@corp",
		"!may be missing")

	// The brokers must show reviewers the same users as the report expects answers for.
	var shown []statement.Person
	for _, e := range slices.Concat(y.detector.Eligibilities("dba", y.until), y.detector.SSOUsers("dba", y.until)) {
		if e.Due == reviews.Rounds[3].Deadline {
			shown = append(shown, e.Person)
		}
	}
	wantList(t, "the users of the last round, according to brokers", shown, reviews.Rounds[3].Users...)

	p, _ = y.reportFor(flags{since: y.day(55).String(), until: y.day(65).String(), hosts: []string{"web1"}})
	if r := p.AccessReviews; len(r.Rounds)+len(r.AfterRemove) > 0 || !slices.Equal(r.Without, []statement.RoleName{"root", "web-deploy"}) {
		t.Errorf("a report on web1 has the reviews %+v", r)
	}
}
