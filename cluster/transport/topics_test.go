package transport

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/topictest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestCheckOfAnAddedBrokerGivesSameResultOnPrunedPolicyHistory(t *testing.T) {
	d := brokertest.New(t, nil)
	seat := Seat{Name: "b1", Disk: statement.Disk(brokertest.Nonce())}
	head := d.Head(statement.KindCluster, "erin")
	added := d.Sign(statement.Cluster{Head: head, Action: statement.AddBroker, Broker: seat.Name, Disk: seat.Disk}, "erin")
	topictest.Compare(d, func(c policy.Chain) any {
		admission := Admission{Chain: func() policy.Chain { return c }}
		return admission.showsAddition(seat, Hello{Added: &added})
	}, topictest.Operator)
}
