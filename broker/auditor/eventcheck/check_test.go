package eventcheck_test

import (
	"testing"

	"pim-ssh/broker/auditor/eventcheck"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestHostReportWithWrongClockIsNotTreatedAsForged(t *testing.T) {
	d := brokertest.New(t, nil)
	checker := eventcheck.New(hostverify.Trust{Chain: d.Chain})
	head := d.Head(statement.KindReport, "")
	const year = 365 * statement.Day
	for _, step := range []struct {
		what    string
		key     statement.Person
		number  uint64
		behind  statement.Seconds
		isValid bool
	}{
		{"the first machine", "alice", 7, 0, true},
		{"its clock jumps back", "alice", 8, 3600, true},
		{"it starts afresh, and its clock jumps further back", "bob", 1, year, true},
		{"a broker repeats that report", "bob", 1, year, false},
		{"a broker repeats one of the first machine", "alice", 8, 3600, false},
	} {
		r := statement.Report{Head: head, Sequence: step.number, What: statement.LogRefused, Service: "sshd", At: head.Created}
		r.Host = "db1"
		r.Created = head.Created.Add(-step.behind)
		r.NotAfter = r.Created + 60
		proof, err := statement.Sign(r, d.Keys[step.key])
		if err != nil {
			t.Fatal(err)
		}
		err = checker.Check(&event.HostReported{Host: "db1", Proof: proof}, eventcheck.Subject{})
		if (err == nil) != step.isValid {
			t.Errorf("%s: got %v", step.what, err)
		}
	}
}

func TestBrokersCannotMakeUpAnAnswerInAnAccessReview(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Review = &policy.EligibilityReview{Every: 90 * statement.Day, Within: statement.Day, By: []policy.Name{"alice", "carol"}}
		doc.Roles["db-admin"] = role
	})
	for _, c := range []struct {
		what    string
		by      statement.Person
		age     statement.Seconds
		isValid bool
	}{
		{"a new answer", "carol", 0, true},
		{"an answer from the previous round", "carol", 90 * statement.Day, false},
		{"a reviewer who keeps herself", "alice", 0, false},
	} {
		body := statement.Attestation{Head: d.Head(statement.KindAttestation, c.by), Role: "db-admin", Keep: true,
			People: []statement.Person{"alice"}, Reason: "still on the team"}
		e := &event.EligibilityReviewed{Person: c.by, Proof: d.Sign(body, c.by)}
		e.At = body.Created.Add(c.age)
		if err := eventcheck.New(hostverify.Trust{Chain: d.Chain}).Check(e, eventcheck.Subject{}); (err == nil) != c.isValid {
			t.Errorf("%s: got %v", c.what, err)
		}
	}
}
