package alert

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestTheAlertAboutARemovalSaysIfTheUserIsNotBlocked(t *testing.T) {
	for _, c := range []struct {
		rules int
		lifts []bool // of each earlier block
		want  bool
	}{{9, nil, false}, {10, nil, true}, {10, []bool{false}, false}, {10, []bool{false, true}, true}} {
		r := newRecord(t, nil).underRules(c.rules)
		for _, lift := range c.lifts {
			block := statement.Block{Of: "mallory", Keys: r.Policy.People["mallory"].Keys, Lift: lift}
			r.Add(&event.KeysBlocked{Person: "dave", Of: block.Of, Proof: brokertest.Unsigned(block)})
		}
		r.revise(leaves("mallory"))
		if text := r.alerts(policy.PolicyChange)[0].Text; strings.HasSuffix(text, "removed, not blocked: mallory") != c.want {
			t.Errorf("%+v: the alert says %q", c, text)
		}
	}
}

func TestTheAlertAboutABlockSaysIfItMissed(t *testing.T) {
	for subject, want := range map[string]bool{"id-zoe": false, "mistyped": true} {
		provider := brokertest.NewProvider(t, "corp")
		r := newRecord(t, provider.AddTo).underRules(10)
		zoe := r.deployment.Join(provider, "zoe")
		r.Add(&event.RequestFiled{Person: zoe, Role: "db-admin", Proof: r.deployment.Ask(zoe, "db-admin", "db1", 600, brokertest.Key(t), nil)})
		block := statement.SubjectBlock{Of: zoe, Issuer: "corp", Subject: subject}
		r.Add(&event.SubjectBlocked{Person: "dave", Of: zoe, Proof: brokertest.Unsigned(block)})
		if text := r.alerts(policy.KeyBlock)[0].Text; strings.HasPrefix(text, "the block missed") != want {
			t.Errorf("after a block of %s, the alert says %q", subject, text)
		}
	}
}
