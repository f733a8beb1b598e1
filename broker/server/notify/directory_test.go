package notify

import (
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestRequestWithOnlySSOGroupApproversSendsNotification(t *testing.T) {
	corp := brokertest.NewProvider(t, "corp")
	d := brokertest.New(t, func(doc *policy.Document) {
		corp.AddTo(doc)
		role := doc.Roles["db-admin"]
		role.Eligible = []policy.Name{"corp:dba"}
		role.Active = []policy.Eligibility{{Who: "corp:oncall", Until: brokertest.Now().Add(statement.Day)}}
		role.Approvals.From = []policy.Name{"corp:leads"}
		role.Trusts = []statement.IssuerName{"corp"}
		doc.Roles["db-admin"] = role
	})
	q := newTestQueueOf(t, Destination{}, d)
	ask := func(name, group string) broker.RequestID {
		person := d.Join(corp, name, group)
		proof := d.SignRequest(person, "db-admin", "db1", 600, d.Keys[person], nil)
		id := broker.StemOf(proof.Hash()).Request()
		q.log.Add(&event.RequestFiled{Request: id, Person: person, Role: "db-admin", Proof: proof})
		return id
	}
	q.log.Add(&event.RequestExpired{Request: ask("olga", "oncall")})
	q.wantAfter(t, 0, nothing) // the policy itself approves her
	id := ask("zoe", "dba")
	q.wantAfter(t, 0, "zoe＠corp requests db-admin.*next: pim-ssh approve "+string(id)+"\nor in your browser: pim-ssh web "+string(id))
	q.log.Add(&event.RequestExpired{Request: id})
	q.wantAfter(t, time.Hour, "for zoe＠corp is expired")
}
