package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Release 0.7.0 (commit 3e445c576) wrote testdata/rules10 from the same signed messages. They include each case that rules 9
// or rules 11 decide differently.
func TestOldRulesGiveTheSameOutputAsRelease070(t *testing.T) {
	dep := newDeploymentUnder(t, 10)
	for _, part := range []func(*testing.T, *deployment){addCommandGrant, addExtensions, addSilentHostRemoval, addRestore,
		addRequestAfterAReview, addReturningName} {
		part(t, dep)
	}
	dep.accept(dep.signCommand("df -h")) // it waits in the state
	for name, got := range dep.goldenFiles() {
		checkGolden(t, "rules10/"+name, got)
	}
}

func addCommandGrant(_ *testing.T, dep *deployment) {
	request := dep.signCommand("uptime")
	dep.fileAndApprove(request, "bob")
	dep.refuseWith("command-not-extended", dep.signExtension(request))
	dep.accept(dep.signEnd("alice", statement.Return, request))
}

func addSilentHostRemoval(_ *testing.T, dep *deployment) {
	dep.accept(dep.signRemoval("dave", "db2"), withChecks(broker.ProposerChecks{Silent: true}))
}

// addRequestAfterAReview has a reviewer remove a listed user and an SSO user. The listed user can still request the role.
func addRequestAfterAReview(t *testing.T, dep *deployment) {
	reviewed := func(r *policy.Role) {
		r.Review = &policy.EligibilityReview{Every: 90 * statement.Day, Within: statement.Day, By: []policy.Name{"carol"}}
	}
	next := dep.draftRevision(func(doc *policy.Document) {
		addDirectory(doc)
		changeRole("ops", reviewed)(doc)
		changeRole("db-admin", reviewed)(doc)
	})
	next.V = 8
	dep.accept(signPolicy(t, next, "dave"))

	remove := func(role statement.RoleName, user statement.Person) {
		dep.accept(dep.sign(statement.Attestation{Head: dep.head(statement.KindAttestation, "carol"), Role: role,
			People: []statement.Person{user}, Reason: "quarterly"}, key("carol")))
	}
	remove("ops", "zoe@corp")
	remove("db-admin", "alice")
	dep.openGrant()
}

// addReturningName removes a user who has a TOTP secret, and lists the name again with another key.
func addReturningName(_ *testing.T, dep *deployment) {
	list := func(keyName string) {
		dep.accept(dep.signRevision(func(doc *policy.Document) {
			doc.People["hana"] = policy.PersonEntry{Account: "hana", Keys: []statement.Key{publicKeyOf(keyName)}}
		}))
	}
	list("hana")
	dep.accept(dep.signFactor("hana", "123456", ""), withChecks(rightCode(100)))
	dep.accept(dep.signRevision(func(doc *policy.Document) { delete(doc.People, "hana") }))
	list("another hana")
}
