package alert

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// week is the audit log of a company in which nothing goes wrong, with the default alert settings. Its habits are
// assumptions:
//
//   - 100 users work nine hours a day, at the office or at home. Nobody travels or works at night;
//   - each gets db-admin up to twice a working day, approved by one of three approvers within ten minutes;
//   - 20 of them deploy twice a day with a role that needs no approval. A CI job does so eight times, each time from
//     another network, as hosted runners do;
//   - 600 hosts report as pam/doctor/health does: when their findings change, and once a day;
//   - on Tuesday the policy has 14 days left, and a steward renews it on Thursday;
//   - on Wednesday custodians run a drill on every host, which an auditor reviews that afternoon.
//
// The users have worked like this for four weeks before, so that the rules know their habits.
type week struct {
	*testLog
	random *rand.Rand
}

const (
	weekUsers = 100
	weekHosts = 600

	weekWarned  = 1*day + 10*hour // since the week began
	weekDrill   = 2*day + 9*hour
	weekRenewed = 3*day + 11*hour
)

var weekBegins = monday - 9*hour

func weekUser(n int) statement.Person   { return statement.Person(fmt.Sprintf("u%02d", n)) }
func weekHost(n int) statement.HostName { return statement.HostName(fmt.Sprintf("h%03d", n)) }

func newWeek(t *testing.T, rules int) *week {
	deployment := brokertest.NewWithPools(t, func(doc *policy.Document) { // the policy with pools has a workload identity
		doc.Expires = weekBegins + weekWarned + 14*day
		for n := range weekUsers {
			name := weekUser(n)
			doc.People[name] = policy.PersonEntry{Account: statement.Account(name),
				Keys: []statement.Key{signtest.Public(signtest.Ed25519(string(name)))}}
			doc.Groups["engineers"] = append(doc.Groups["engineers"], name)
		}
	}).Deployment
	w := &week{&testLog{deployment.NewLog(weekBegins - 28*day), deployment, New(Difference)}, rand.New(rand.NewPCG(1, 0))}
	w.Events[0].(*event.PolicyAdopted).Rules = rules
	for n := -28; n < 7; n++ {
		if (n+28)%7 < 5 {
			w.addWorkingDay(weekBegins + statement.Time(n)*day)
		}
	}
	for n := range weekHosts {
		w.addHost(weekHost(n))
	}
	w.addDrill()
	w.Now = weekBegins + weekRenewed
	renewal := deployment.SignPolicy(deployment.NextPolicy(func(doc *policy.Document) { doc.Expires = w.Now + 90*day }), "dave")
	w.Add(&event.PolicyAdopted{Revision: 2, Proof: renewal})

	slices.SortStableFunc(w.Events, func(a, b event.Event) int { return cmp.Compare(a.Head().At, b.Head().At) })
	for i, e := range w.Events {
		event.Stamp(e, uint64(i), e.Head().At)
	}
	w.Now = weekBegins + 7*day
	return w
}

func (w *week) within(seconds statement.Time) statement.Time {
	return statement.Time(w.random.Int64N(int64(seconds)))
}

func (w *week) addWorkingDay(midnight statement.Time) {
	use := func(person statement.Person, role statement.RoleName, source string, approvers ...statement.Person) {
		w.Now = midnight + 8*hour + w.within(9*hour)
		g := w.AddRequest(person, role, weekHost(w.random.IntN(weekHosts)), source, "planned work")
		if len(approvers) > 0 {
			w.Now += 30 + w.within(570)
		}
		w.Open(g, approvers...)
		w.addSession(g)
	}
	for n := range weekUsers {
		source := []string{office, fmt.Sprintf("100.64.%d.7", n)}[w.random.IntN(2)]
		for range w.random.IntN(3) {
			use(weekUser(n), "db-admin", source, []statement.Person{"bob", "carol", "gwen"}[w.random.IntN(3)])
		}
		if n < 20 {
			use(weekUser(n), "web-deploy", source)
			use(weekUser(n), "web-deploy", source)
		}
	}
	for range 8 {
		use("web-vm", "web-deploy", fmt.Sprintf("10.%d.%d.7", 100+w.random.IntN(100), w.random.IntN(256)))
	}
}

func (w *week) addSession(g broker.Grant) {
	if w.Now >= weekBegins {
		for _, what := range []statement.ReportWhat{statement.SessionOpened, statement.CommandRan, statement.SessionClosed} {
			w.Now += 60
			w.Report(g.Hosts[0], statement.Report{What: what, Grant: string(g.ID)})
		}
	}
	w.Now = g.Until
	w.Add(&event.GrantLapsed{Grant: g.ID})
}

func (w *week) addHost(name statement.HostName) {
	w.Now = weekBegins - day + w.within(day)
	w.Add(&event.HostEnrolled{Host: name})
	enrolled := w.Now
	warned := weekBegins + weekWarned + w.within(hour)
	renewed := weekBegins + weekRenewed + 1 + w.within(60)
	daily := func(from, until statement.Time, report statement.Report) {
		for w.Now = from; w.Now < until; w.Now += day {
			w.Report(name, report)
		}
	}
	ready := statement.Report{What: statement.HostReady, Mode: statement.Enforcing}
	daily(enrolled, warned, ready)
	daily(renewed, weekBegins+7*day, ready)
	ready.Items = []string{fmt.Sprintf("policy_expires_soon: policy: policy revision 1 expires at %s; try: ask a "+
		"steward: pim-ssh policy renew", w.Policy.Expires)}
	daily(warned, renewed, ready)
	daily(enrolled, weekBegins+7*day, statement.Report{What: statement.HostPrivileges, Items: []string{"key: backup: x"}})
}

func (w *week) addDrill() {
	w.Now = weekBegins + weekDrill
	for n := range weekHosts {
		w.drill(weekHost(n))
	}
	w.Now += 4 * hour
	for n := range weekHosts {
		w.Add(&event.EntryReviewed{Host: weekHost(n), Session: "e-1", Person: "frank"},
			&event.EntryReviewed{Host: weekHost(n), Session: "e-2", Person: "frank"})
	}
}

// count returns the week's alerts by severity and rule.
func (w *week) count() map[string]int {
	w.alerts("")
	counts := map[string]int{}
	for _, a := range w.detector.Alerts {
		if a.At >= weekBegins {
			counts[fmt.Sprint(a.Severity, " ", a.Rule)]++
		}
	}
	return counts
}

func TestAnOrdinaryWeekRaisesOnlyAlertsThatNeedAction(t *testing.T) {
	want := map[string]int{
		"warning policy_expiry": 1, // a steward has to renew the policy
		"warning breakglass":    1, // someone who took no part has to review the drill
		"warning new_network":   1, // u58 works from home for the first time; someone has to confirm that it is u58
	}
	w := newWeek(t, 7)
	if got := w.count(); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v; the last alerts: %+v", got, want, w.detector.Alerts[max(0, len(w.detector.Alerts)-5):])
	}
}
