package fsm

import (
	"errors"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
)

func TestSecondOfTwoConcurrentRevisionsIsRefusedAndNotLogged(t *testing.T) {
	dep := newDeployment(t)
	winner := dep.signRevision(changeRole("root", func(r *policy.Role) { r.Longest = 7200 }))
	loser := dep.signRevision(changeRole("root", func(r *policy.Role) { r.Longest = 7201 }))
	dep.accept(winner)

	decided, err := dep.file(loser)
	if broker.KindOf(err) != broker.Conflict || !errors.Is(err, ErrLostRace) {
		t.Errorf("the loser gets %v, want a conflict", err)
	}
	if len(decided.Events) > 0 {
		t.Errorf("the audit log got %v", kinds(decided.Events))
	}
	dep.accept(dep.signRequest("alice", "web-deploy", "web1"))
}

// signFork forks the policy as older rules do when two revisions with the same number are filed. A real deployment
// keeps such a fork after it raises its rules version.
func (dep *deployment) signFork() {
	dep.t.Helper()
	one := dep.signRevision(changeRole("root", func(r *policy.Role) { r.Longest = 7200 }))
	two := dep.signRevision(changeRole("root", func(r *policy.Role) { r.Longest = 7201 }))
	dep.accept(one)
	rules := dep.state.cluster.Rules
	dep.state.cluster.Rules = feature.RefusingPolicyRaces - 1
	dep.refuse(broker.Conflict, two)
	dep.state.cluster.Rules = rules
}
