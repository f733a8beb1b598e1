package client

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/topictest"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/policy"
)

func TestDetectionOfFormerOperatorsKeysSkipsOnlyIrrelevantRevisions(t *testing.T) {
	topictest.Compare(brokertest.New(t, nil), func(c policy.Chain) any {
		client := Client{shared: &shared{chain: c}}
		var isDue []bool
		for listed := range c.Ref().Revision {
			isDue = append(isDue, client.hasNewUnpinnedKey(hoststore.State{Listed: listed}))
		}
		return isDue
	}, topictest.Operator, topictest.Pins)
}
