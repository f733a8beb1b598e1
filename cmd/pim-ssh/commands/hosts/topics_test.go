package hosts

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/topictest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
)

func TestPoolJoinCodeIsRecognisedEvenInPrunedPolicyHistory(t *testing.T) {
	var line invite.Line
	_, key := line.ProvisioningKey(&policy.Document{})
	topictest.Compare(brokertest.NewWithPools(t, nil).Deployment, func(c policy.Chain) any { return wasEverListed(c, line) },
		topictest.Pool("app", func(p *policy.Pool) { p.Keys = []statement.Key{key} }))
}
