package alert

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func keyOf(name string) statement.Key { return signtest.Public(signtest.Ed25519(name)) }

func joins(name statement.Person, group policy.GroupName) func(*policy.Document) {
	return func(doc *policy.Document) {
		doc.People[name] = policy.PersonEntry{Account: statement.Account(name), Keys: []statement.Key{keyOf(string(name))}}
		doc.Groups[group] = append(doc.Groups[group], name)
	}
}

func leaves(name statement.Person) func(*policy.Document) {
	return func(doc *policy.Document) {
		delete(doc.People, name)
		for group, members := range doc.Groups {
			doc.Groups[group] = slices.DeleteFunc(members, func(p statement.Person) bool { return p == name })
		}
	}
}

func addsBroker(name string) func(*policy.Document) {
	return func(doc *policy.Document) {
		doc.Brokers[statement.BrokerName(name)] = policy.Broker{Address: name + ":7443", Identity: keyOf(name),
			CA: keyOf(name + " ca"), Log: keyOf(name + " log")}
	}
}

func (r *testLog) block(name statement.Person) {
	r.Add(&event.KeysBlocked{Person: "dave", Of: name})
}

// openByRule returns the number of open alerts for each rule.
func (r *testLog) openByRule() map[policy.AlertRule]int {
	r.alerts("")
	counts := map[policy.AlertRule]int{}
	for _, a := range r.detector.Alerts {
		if a.IsOpen() {
			counts[a.Rule]++
		}
	}
	return counts
}

// companyPolicy adds an on-call bot, a role for Ansible, and two ways to get root without approval.
func companyPolicy(doc *policy.Document) {
	expectsChanges(doc)
	joins(onCallBot, "bots")(doc)
	joins("lead", "approvers")(doc)
	joins("sre", "sres")(doc)
	joins("owner", "owners")(doc)
	changeRole("db-admin", func(role *policy.Role) { role.Approvals.From = []policy.Name{"approvers", onCallBot} })(doc)
	instant := doc.Roles["root"]
	instant.Eligible = []policy.Name{"sres"}
	instant.Approvals = policy.Approvals{None: true}
	instant.PlainKey = true
	doc.Roles["instant"] = instant
	changeRole("root", func(role *policy.Role) {
		role.Active = []policy.Eligibility{{Who: "owners", Until: monday + 100*day}}
	})(doc)
}

// newQuarter returns the audit log of 13 weeks in a company with 20 hosts, in which nobody acknowledges an alert.
func newQuarter(t *testing.T, rules int) *testLog {
	r := newLogWithStewards(t, rules, withBlocker(t), func(doc *policy.Document) { doc.Roles["reports"] = doc.Roles["db-admin"] })
	for today := range 89 {
		r.Now = monday + statement.Time(today)*day
		for n := range 20 {
			r.reportReady(weekHost(n))
		}
		r.reportReady("db1")
		if today%7 == 0 {
			r.administer(today / 7)
		}
		if today%9 == 1 { // ten revisions that two stewards sign
			r.reviseBy(changeRole("reports", func(role *policy.Role) { role.Longest += 600 }), "dave", "gwen")
		}
		if today%21 == 2 { // five SSO users leave
			r.blockSubject("hr", statement.Person(fmt.Sprint("user", today, "@corp")), fmt.Sprint("id-", today))
		}
		if today == 45 { // three days after the drill
			for n := range 3 {
				r.reviewSessions("frank", weekHost(n), "e-1", "e-2")
			}
		}
		if today%7 < 5 {
			r.workAndDeploy([]statement.Person{"bob", "carol"}[today%2])
		}
		if today/7%4 == 3 { // alice is on call, at home
			r.Now += 17 * hour
			r.Open(r.request("192.0.2.7"), onCallBot)
		}
	}
	return r
}

func (r *testLog) workAndDeploy(approver statement.Person) {
	r.activate(1, approver)
	r.Open(r.AddRequest("erin", "web-deploy", "web1", office, "deploy"))
	ansible := r.AddRequest("alice", "root", "db1", office, "playbook")
	r.Now += 60
	r.Open(ansible, approver, "gwen")
	r.reportPlaybookAnd(string(ansible.ID))
}

// administer logs the admins' work in the given week. Each revision also renews the policy.
func (r *testLog) administer(week int) {
	revise := func(edits ...func(*policy.Document)) {
		revises(append(edits, func(doc *policy.Document) { doc.Expires = r.Now + 90*day })...)(r)
	}
	revise()
	revise(joins(weekUser(week), "engineers"))
	r.Add(&event.FactorEnrolled{Person: weekUser(week)})
	switch week {
	case 0, 4, 8, 12: // a contractor gets another month
		revise(changeRole("db-admin", func(role *policy.Role) {
			role.Dated = []policy.Eligibility{{Who: "mallory", Until: r.Now + 30*day}}
		}))
	case 1, 5, 9:
		r.block(weekUser(week - 1))
		revise(leaves(weekUser(week - 1)))
	case 2:
		revise(addsBroker("b2"), addsBroker("b3"))
		r.Add(&event.BrokerAdded{Broker: "b2", Person: "dave"}, &event.BrokerAdded{Broker: "b3", Person: "dave"})
	case 3:
		revise(leaves(weekUser(1)))
		r.block(weekUser(1))
	case 6:
		for n := range 3 {
			r.drill(weekHost(n))
		}
	case 7:
		r.block("lead")
		revise(leaves("lead"))
	case 10:
		revise(func(doc *policy.Document) { doc.HostAddresses = map[statement.HostName][]string{"db1": {"192.0.2.9"}} })
	case 11:
		revise(changeRole("web-deploy", func(role *policy.Role) {
			role.Longest = hour
			role.Default = 600
			role.Pending = hour
			role.ReasonLeast = 5
		}), changeRole("db-admin", func(role *policy.Role) { role.Approvals.Count = 2 }))
	}
}

func TestThreeMonthsOfOrdinaryUseLeaveOnlyTwoOpenAlerts(t *testing.T) {
	raised := map[int][]string{}
	for rules, want := range map[int]map[policy.AlertRule]int{
		8: {policy.PolicyChange: 18, policy.NewNetwork: 21, policy.BreakglassEntry: 1, policy.KeyBlock: 10,
			policy.ClusterChange: 2, policy.ReviewOverdue: 3},
		9:  {policy.PolicyChange: 11, policy.NewNetwork: 1, policy.BreakglassEntry: 1, policy.KeyBlock: 5},
		10: {policy.PolicyChange: 1, policy.NewNetwork: 1}, // new brokers, and alice's home
	} {
		r := newQuarter(t, rules)
		if got := r.openByRule(); !maps.Equal(got, want) {
			t.Errorf("open under rules %d: %v, want %v", rules, got, want)
		}
		for _, a := range r.detector.Alerts {
			raised[rules] = append(raised[rules], fmt.Sprint(a.ID, a.Rule, a.Severity))
		}
	}
	if !slices.Equal(raised[8], raised[9]) || !slices.Equal(raised[9], raised[10]) {
		t.Errorf("the notifications differ: %v", raised)
	}
}

func addsKey(name statement.Person) func(*policy.Document) {
	return func(doc *policy.Document) {
		user := doc.People[name]
		user.Keys = append(user.Keys, keyOf("stranger"))
		doc.People[name] = user
	}
}

func TestProlongingEligibilityForRootWithoutApprovalLeavesAnOpenAlert(t *testing.T) {
	until := func(end statement.Time) func(*policy.Document) {
		return changeRole("instant", func(role *policy.Role) { role.Dated = []policy.Eligibility{{Who: "erin", Until: end}} })
	}
	for name, c := range map[string]struct {
		open   int
		change func(*policy.Document)
	}{
		"less time":           {0, until(monday + hour)},
		"more time":           {1, until(monday + 9*day)},
		"for ever by a group": {1, func(doc *policy.Document) { doc.Groups["sres"] = []statement.Person{"erin", "sre"} }},
	} {
		r := newTestLog(t, func(doc *policy.Document) {
			companyPolicy(doc)
			until(monday + day)(doc)
		}).underRules(9)
		r.Now += 2 * day
		r.revise(c.change)
		if open := r.open(policy.PolicyChange); len(open) != c.open {
			t.Errorf("%s: %d are open, want %d", name, len(open), c.open)
		}
	}
}

func TestNewLabelThatGivesRootWithoutApprovalLeavesAnOpenAlert(t *testing.T) {
	for zone, want := range map[string]int{"sandbox": 1, "other": 0} {
		r := newQuarter(t, 9)
		revises(changeRole("instant", func(role *policy.Role) { role.Hosts = policy.Selector{Labels: map[string]string{"zone": "sandbox"}} }))(r)
		before := r.openByRule()[policy.PolicyChange]
		revises(func(doc *policy.Document) {
			doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{"db1"}, Labels: map[string]string{"zone": zone}}}
		})(r)
		if got := r.openByRule()[policy.PolicyChange] - before; got != want {
			t.Errorf("zone=%s leaves %d more alerts open, want %d", zone, got, want)
		}
	}
}
