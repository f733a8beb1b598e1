package alert

import (
	"slices"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

var monday = statement.TimeOf(time.Date(2026, 11, 16, 9, 0, 0, 0, time.UTC))

// Difference is policyfile.DifferenceForAlert. That package imports this one, so difference_test.go sets it.
var Difference DifferenceFunc

const office = "10.1.1.7"

// policyVersion is the format of the tests' policies. It also decides the rules version with which their logs start, so
// it must not follow policy.Version. Tests of newer rules call underRules.
const policyVersion = 7

// testLog is an audit log under construction, together with the detector that reads it.
type testLog struct {
	*brokertest.Log
	deployment *brokertest.Deployment
	detector   *Detector
}

func newTestLog(t *testing.T, edit func(*policy.Document)) *testLog {
	d := brokertest.New(t, edit)
	r := &testLog{d.NewLog(monday), d, New(Difference)}
	r.Events[0].(*event.PolicyAdopted).Rules = policy.RulesFor(policyVersion)
	return r
}

func changeRole(name statement.RoleName, change func(*policy.Role)) func(*policy.Document) {
	return func(doc *policy.Document) {
		role := doc.Roles[name]
		change(&role)
		doc.Roles[name] = role
	}
}

// alerts passes the new events to the detector, and returns all alerts that one rule has raised so far.
func (r *testLog) alerts(rule policy.AlertRule) []Alert {
	for _, e := range r.Events[r.detector.Events:] {
		r.detector.Observe(e)
	}
	r.detector.Advance(r.Now)
	return slices.DeleteFunc(slices.Clone(r.detector.Alerts), func(a Alert) bool { return a.Rule != rule })
}

func (r *testLog) request(source string) broker.Grant {
	return r.AddRequest("alice", "db-admin", "db1", source, "work")
}

// activate opens n grants for alice, ten seconds apart, each requested from the office network.
func (r *testLog) activate(n int, approver statement.Person) {
	for range n {
		g := r.request(office)
		r.Now += 10
		r.Open(g, approver)
	}
}

func (r *testLog) deny(n int) {
	for range n {
		r.Add(&event.RequestDenied{Request: r.request(office).Stem.Request(), Person: "bob"})
	}
}

func (r *testLog) report(what statement.ReportWhat, mode statement.Mode, items ...string) {
	r.Report("db1", statement.Report{What: what, Mode: mode, Items: items, Service: "sshd", Session: "e-1"})
}

func (r *testLog) revise(edit func(*policy.Document)) { r.reviseBy(edit, "dave") }

func (r *testLog) reviseBy(edit func(*policy.Document), signers ...statement.Person) {
	doc := r.deployment.NextPolicy(edit)
	doc.V = policyVersion
	proof := r.deployment.SignPolicy(doc, signers...)
	r.deployment.AdoptPolicy(proof)
	r.Add(&event.PolicyAdopted{Revision: r.deployment.Chain.Ref().Revision, Proof: proof})
}

func (r *testLog) acknowledge(by statement.Person, a Alert) {
	r.Add(&event.AlertsAcknowledged{Person: by, Proof: brokertest.Unsigned(
		statement.Acknowledgement{Head: statement.Head{Person: by, Deployment: r.deployment.Chain.Deployment()},
			Alerts: []statement.AlertID{a.ID}})})
}

// announce logs dave's announcement that the custodians c1 and c2 will run a break-glass drill on host.
func (r *testLog) announce(host statement.HostName) {
	r.Add(&event.DrillAnnounced{Person: "dave", Proof: brokertest.Unsigned(
		statement.Drill{On: host, Custodians: []statement.Person{"c1", "c2"}})})
}

// session adds the beginning or end of a break-glass session of c1 and c2.
func (r *testLog) session(host statement.HostName, what statement.ReportWhat, id string) {
	report := statement.Report{What: what, Service: "sshd", Account: "breakglass", Session: id, At: r.Now}
	if what == statement.HostEntered {
		report.Items = []string{"custodian: c1: x", "custodian: c2: x"}
	}
	r.Report(host, report)
}

// drill adds the events of a drill on one host, in the order in which brokers get them.
func (r *testLog) drill(host statement.HostName, failures ...string) {
	r.announce(host)
	r.session(host, statement.HostEntered, "e-1")
	r.Now += 5
	r.session(host, statement.HostEntered, "e-2")
	r.session(host, statement.HostLeft, "e-2")
	r.Report(host, statement.Report{What: statement.HostDrilled, Items: failures})
	r.session(host, statement.HostLeft, "e-1")
}
