//go:build root

package follow

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
)

func TestHostThatMissedBrokerKeyRotationStillFetchesPrivatePolicy(t *testing.T) {
	d := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, d)
	key, _ := brokertest.PrivateKey(t)
	next := hosttest.NextRevision(d, func(doc *policy.Document) {
		doc.V = 9
		b1 := doc.Brokers["b1"]
		b1.Identity, _ = statement.KeyOfPublic(key.Public())
		doc.Brokers = map[statement.BrokerName]policy.Broker{"b1": b1}
	})
	b := hosttest.NewScriptedBroker(t, d, key)
	b.Policies.Store(new(next.Proofs()))
	f := startFollower(m, b)
	wait.For(t, "the new revision", func() bool { return f.ledger.Chain().Ref() == next.Ref() })
}
