//go:build root

package follow

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
)

func TestAHostKeepsItsStreamUntilAPolicyChangesTheBrokers(t *testing.T) {
	d := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, d)
	b := hosttest.NewScriptedBroker(t, d, d.BrokerKey)
	f := startFollower(m, b)
	revise := func(index uint64, change func(*policy.Document)) {
		proof := d.SignPolicy(d.NextPolicy(change), "dave")
		d.AdoptPolicy(proof)
		b.SendFrame(watch.Frame{Index: &index, Policy: &proof})
	}
	b.SendBeat(m, 1)
	revise(2, func(*policy.Document) {})
	revise(3, func(doc *policy.Document) {
		b1 := doc.Brokers["b1"]
		b1.Identity = signtest.Public(brokertest.Key(t))
		doc.Brokers["b1"] = b1
	})
	wait.For(t, "the end of the stream", func() bool {
		return strings.Contains(m.Log.String(), errPolicyChanged.Error())
	})
	if got := f.ledger.Chain().Ref(); got != d.Chain.Ref() || b.Watches() != 1 {
		t.Errorf("the host has revision %d after %d streams", got.Revision, b.Watches())
	}
}
