package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
)

// Release 0.5.0 (commit 3e2a8fdb) wrote testdata/rules8 from the same signed messages. They include each case that rules 9
// decide differently.
func TestOldRulesGiveTheSameOutputAsRelease050(t *testing.T) {
	dep := newDeploymentUnder(t, 8)
	for _, part := range []func(*testing.T, *deployment){addApprovalAfterTheWindow, addExtensions, addExtensionOfAnEndedGrant,
		addRaceOfRevisions, addHostRemoval, addRestore} {
		part(t, dep)
	}
	for name, got := range dep.goldenFiles() {
		checkGolden(t, "rules8/"+name, got)
	}
}

func addApprovalAfterTheWindow(_ *testing.T, dep *deployment) {
	scheduled := dep.draftRequest("erin", "db-admin", "db1")
	scheduled.At = dep.now.Add(60)
	scheduled.Duration = 60
	request := dep.sign(scheduled, key("erin"))
	dep.accept(request)
	dep.now += 300
	dep.tick()
	dep.accept(dep.signApproval("bob", request))
}

// addExtensionOfAnEndedGrant removes a grant's approver from the role while an extension is pending.
func addExtensionOfAnEndedGrant(t *testing.T, dep *deployment) {
	setApprover := func(name policy.Name) {
		dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) { r.Approvals.From = []policy.Name{name} })))
	}
	first := dep.openGrant()
	extension := dep.signExtension(first)
	dep.accept(extension)
	setApprover("carol")
	if dep.requestOf(first).Grant.Phase(dep.now) != broker.PhaseRevoked {
		t.Fatal("the grant outlived its approver")
	}
	dep.accept(dep.signApproval("carol", extension))
	setApprover("approvers")
}

// addRaceOfRevisions forks the policy, and ends the fork with the next revision.
func addRaceOfRevisions(_ *testing.T, dep *deployment) {
	winner := dep.signRevision(changeRole("db-admin", func(r *policy.Role) { r.Longest = 3 * 3600 }))
	loser := dep.signRevision(changeRole("db-admin", func(r *policy.Role) { r.Longest = 2 * 3600 }))
	dep.accept(winner)
	dep.refuse(broker.Conflict, loser)
	dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) { r.Longest = 4 * 3600 })))
}

func TestApprovedRequestKeepsItsDeadlineWhenClusterIsUpgraded(t *testing.T) {
	dep := newDeploymentUnder(t, 8)
	scheduled := dep.draftRequest("erin", "db-admin", "db1")
	scheduled.At = dep.now.Add(60)
	scheduled.Duration = 60
	request := dep.sign(scheduled, key("erin"))
	dep.fileAndApprove(request, "bob")

	dep.accept(dep.signRulesRaise("dave", 9))
	if got := dep.requestOf(request).Deadline(); got != scheduled.Expires {
		t.Errorf("the deadline moved from %s to %s", scheduled.Expires, got)
	}
}
