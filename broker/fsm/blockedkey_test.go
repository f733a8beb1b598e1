package fsm

import (
	"testing"

	"pim-ssh/broker"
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
func TestBlocksNeedRules5(t *testing.T) {
	dep := newDeploymentUnder(t, 4)
	before := len(dep.events)
	refuseBecause(t, dep, broker.Invalid, dep.signBlock("dave", "alice", false), "rules 5")
	if len(dep.events) != before {
		t.Error("the refusal is in the record")
	}
}

func TestBlockedKeysSignNothing(t *testing.T) {
	dep := newDeploymentUnder(t, broker.Rules)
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
