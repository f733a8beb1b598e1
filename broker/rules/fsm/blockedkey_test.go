package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func (dep *deployment) signBlock(by, of statement.Person, lift bool) statement.Proof {
	return dep.sign(statement.Block{Head: dep.head(statement.KindBlock, by), Of: of,
		Keys: dep.state.Chain().Current().People[of].Keys, Lift: lift, Why: "the laptop is gone"}, key(string(by)))
}

func addBlocks(dep *deployment) {
	steward := dep.state.Chain().Current().Stewards.People[0]
	dep.accept(dep.signBlock("mallory", "mallory", false))
	dep.accept(dep.signBlock(steward, "alice", false))
	dep.accept(dep.signBlock(steward, "alice", true))
}

// A broker of release 0.1.0 would stop at a command that it does not know.
func TestBlockingKeysIsRefusedUnderOldRules(t *testing.T) {
	dep := newDeploymentUnder(t, 4)
	before := len(dep.events)
	refuseBecause(t, dep, broker.Invalid, dep.signBlock("dave", "alice", false), "rules version 5")
	if len(dep.events) != before {
		t.Error("the refusal is in the record")
	}
}

// A key that has left the policy still opens accounts on hosts, so it can be blocked from rules 6 on. One that has
// passed to a custodian or to somebody else cannot.
func TestFormerKeysCanBeBlocked(t *testing.T) {
	for _, rules := range []int{5, 6} {
		dep := newDeploymentUnder(t, rules)
		keyOf := func(p statement.Person) statement.Key { return dep.state.Chain().Current().People[p].Keys[0] }
		gone := keyOf("mallory")
		custodians := keyOf("erin")
		passed := keyOf("gwen")
		dep.accept(dep.signRevision(func(doc *policy.Document) {
			for person, now := range map[statement.Person]statement.Key{"mallory": passed,
				"erin": publicKeyOf("erin's second"), "gwen": publicKeyOf("gwen's second")} {
				doc.People[person] = policy.PersonEntry{Keys: []statement.Key{now}, Account: statement.Account(person)}
			}
			doc.V = 4
			doc.Breakglass = &policy.Breakglass{Needed: 2, Longest: 3600, Delay: 3600,
				Custodians: map[policy.CustodianName]statement.Key{"c1": custodians, "c2": publicKeyOf("c2")}}
		}))
		block := func(of statement.Person, k statement.Key) statement.Proof {
			return dep.sign(statement.Block{Head: dep.head(statement.KindBlock, "dave"), Of: of,
				Keys: []statement.Key{k}, Why: "left"}, key("dave"))
		}
		refuseBecause(t, dep, broker.Missing, block("gwen", passed), "does not list")
		if rules == 5 {
			refuseBecause(t, dep, broker.Missing, block("mallory", gone), "does not list")
			refuseBecause(t, dep, broker.Missing, block("erin", custodians), "does not list")
			continue
		}
		refuseBecause(t, dep, broker.Denied, block("erin", custodians), "cannot be blocked")
		dep.accept(block("mallory", gone))
		if dep.state.CheckNotBlocked(gone) == nil {
			t.Error("the former key is not blocked")
		}
	}
}

func TestMessagesSignedByBlockedKeysAreRefused(t *testing.T) {
	dep := newDeploymentUnder(t, event.Rules)
	granted := dep.openGrant()
	pending := dep.signRequest("alice", "root", "db1")
	dep.accept(pending)
	for _, person := range []statement.Person{"erin", "gwen", "dave"} {
		dep.accept(dep.signBlock("dave", person, false))
	}
	for _, p := range []statement.Proof{
		dep.signRequest("erin", "db-admin", "db1"),
		dep.signApproval("gwen", pending),
		dep.signDenial("gwen", pending),
		dep.signEnd("gwen", statement.Revoke, granted),
		dep.signBlock("dave", "erin", true),
	} {
		refuseBecause(t, dep, broker.Denied, p, "was blocked by dave")
	}
}
