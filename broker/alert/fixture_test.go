package alert

import (
	"slices"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

var monday = statement.TimeOf(time.Date(2026, 11, 16, 9, 0, 0, 0, time.UTC))

// Difference is policyfile.Difference. That package imports this one, so difference_test.go sets it.
var Difference DifferenceFunc

const office = "10.1.1.7"

// record is a log with the detector that follows it.
type record struct {
	*brokertest.Log
	deployment *brokertest.Deployment
	detector   *Detector
}

func newRecord(t *testing.T, edit func(*policy.Document)) *record {
	d := brokertest.New(t, edit)
	return &record{d.NewLog(monday), d, New(Difference)}
}

func changeRole(name statement.RoleName, change func(*policy.Role)) func(*policy.Document) {
	return func(doc *policy.Document) {
		role := doc.Roles[name]
		change(&role)
		doc.Roles[name] = role
	}
}

// alerts returns those of a rule up to now.
func (r *record) alerts(rule policy.AlertRule) []Alert {
	for _, e := range r.Events[r.detector.Events:] {
		r.detector.Observe(e)
	}
	r.detector.Advance(r.Now)
	return slices.DeleteFunc(slices.Clone(r.detector.Alerts), func(a Alert) bool { return a.Rule != rule })
}

func (r *record) ask(source string) broker.Grant {
	return r.Ask("alice", "db-admin", "db1", source, "work")
}

// activate gives alice so many grants from the office, ten seconds apart.
func (r *record) activate(n int, approver statement.Person) {
	for range n {
		g := r.ask(office)
		r.Now += 10
		r.Open(g, approver)
	}
}

func (r *record) deny(n int) {
	for range n {
		r.Add(&event.RequestDenied{Request: r.ask(office).Stem.Request(), Person: "bob"})
	}
}

func (r *record) report(what statement.ReportWhat, mode statement.Mode, items ...string) {
	r.Report("db1", statement.Report{What: what, Mode: mode, Items: items, Service: "sshd", Session: "e-1"})
}

func (r *record) revise(edit func(*policy.Document)) {
	doc := r.deployment.NextPolicy(edit)
	doc.V = policy.Version
	proof := r.deployment.SignPolicy(doc, "dave")
	r.deployment.AdoptPolicy(proof)
	r.Add(&event.PolicyAdopted{Revision: r.deployment.Chain.Ref().Revision, Proof: proof})
}

func (r *record) acknowledge(by statement.Person, a Alert) {
	r.Add(&event.AlertsAcknowledged{Person: by, Proof: brokertest.Unsigned(
		statement.Acknowledgement{Head: statement.Head{Person: by, Deployment: r.deployment.Chain.Deployment()},
			Alerts: []statement.AlertID{a.ID}})})
}
