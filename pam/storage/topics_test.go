package storage

import (
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/topictest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestCheckOfARestoreGivesSameResultOnPrunedPolicyHistory(t *testing.T) {
	d := brokertest.New(t, topictest.Custodians("c1", "c2", "c3"))
	body := statement.Restore{Head: d.Head(statement.KindRestore, "erin"), Epoch: 1, Size: 1, Root: statement.Hash{1}, Why: "fire"}
	proof, err := statement.Sign(body, d.Keys["erin"], signtest.Ed25519("c1"), signtest.Ed25519("c2"))
	if err != nil {
		t.Fatal(err)
	}
	topictest.Compare(d, func(c policy.Chain) any { return Epoch{body, proof}.MustBeShown(c) },
		topictest.Operator, topictest.Custodians("c2", "c3", "c4"))
}

func TestPoolHostHasTheSameLabelsInPrunedPolicyHistory(t *testing.T) {
	e := Enrolment{Host: broker.Host{Name: "app-1"}, TokenBody: statement.HostToken{Pool: "app"}}
	topictest.Compare(brokertest.NewWithPools(t, nil).Deployment, func(c policy.Chain) any { return fmt.Sprint(e.HostUnder(c)) },
		func(doc *policy.Document) { delete(doc.Pools, "app") })
}
