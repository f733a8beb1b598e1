package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Release 0.6.0 (commit 13766789) wrote testdata/rules9 from the same signed messages. They include each case that rules 8
// decide differently.
func TestOldRulesGiveTheSameOutputAsRelease060(t *testing.T) {
	dep := newDeploymentUnder(t, 9)
	for _, part := range []func(*testing.T, *deployment){addExpiryWithTheWindow, addExtensions, addExtensionsThatRevisionsEnd,
		addRaceOfRevisions, addHostRemoval, addRestore, addOwnReviews, addPinsThatMissARemoval} {
		part(t, dep)
	}
	dep.fileScheduled() // the state holds the end of its window
	for name, got := range dep.goldenFiles() {
		checkGolden(t, "rules9/"+name, got)
	}
}

func addExpiryWithTheWindow(t *testing.T, dep *deployment) {
	request := dep.fileScheduled()
	dep.now += 300
	wantKinds(t, dep.tick().Events, "RequestExpired")
	dep.refuse(broker.Expired, dep.signApproval("bob", request))
}

// addExtensionsThatRevisionsEnd adopts revisions that shorten one grant and end another, each while its extension is
// pending.
func addExtensionsThatRevisionsEnd(t *testing.T, dep *deployment) {
	original := dep.state.Chain().Current().Roles["db-admin"]
	for _, change := range []func(*policy.Role){
		func(r *policy.Role) {
			r.Eligible = []policy.Name{"erin"}
			r.Dated = []policy.Eligibility{{Who: "alice", Until: dep.now.Add(600)}}
		},
		func(r *policy.Role) { r.Approvals.From = []policy.Name{"carol"} },
	} {
		extension := dep.signExtension(dep.openGrant())
		dep.accept(extension)
		dep.accept(dep.signRevision(changeRole("db-admin", change)))
		if dep.requestOf(extension).Dossier.Ended == nil {
			t.Fatal("the extension is still pending")
		}
		dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) { *r = original })))
		dep.now += 60
	}
}

// addOwnReviews makes dave the only admin. He closes his own grant, break-glass session and alert.
func addOwnReviews(t *testing.T, dep *deployment) {
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		doc.Auditors = []statement.Person{"dave"}
		changeRole("web-deploy", func(r *policy.Role) {
			r.Eligible = []policy.Name{"dave", "erin"}
			r.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.UnusualHour: policy.DemandReview}
		})(doc)
	}))
	request := dep.signRequest("dave", "web-deploy", "web1")
	alert := event.GrantAlert{Grant: dep.accept(request).Grant, Rule: policy.UnusualHour}
	if _, err := dep.apply(ActOn(alert, dep.now).WithRulesOf(dep.state)); err != nil {
		t.Fatal(err)
	}
	dep.accept(dep.signReview("dave", request))

	entered := dep.signReport("db1", breakglassReport("e-1", "c1", "dave"))
	dep.accept(entered)
	dep.accept(dep.signReport("db1", exitReport("e-1")))
	dep.accept(dep.signBreakglassReview("dave", entered))

	dep.accept(dep.sign(statement.Acknowledgement{Head: dep.head(statement.KindAcknowledgement, "dave"), Own: true,
		Alerts: []statement.AlertID{{Event: 1, N: 1}}, Reason: "it was me"}, key("dave")))
}

// addPinsThatMissARemoval has dave remove hosts just before and after the revision that replaces him as the operator.
func addPinsThatMissARemoval(_ *testing.T, dep *deployment) {
	handOver := func(pins ...policy.Pin) statement.Proof {
		return dep.signRevision(func(doc *policy.Document) {
			doc.Operators = []statement.Person{"bob"}
			doc.Pins = map[statement.Key][]policy.Pin{doc.People["dave"].Keys[0]: append([]policy.Pin{}, pins...)}
		})
	}
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		addCustodians(doc)
		doc.Stewards.Delay = 600
	}))
	dep.now = dep.now.Add(MaxAge + 1) // the other hosts are no longer new

	removal := dep.signRemoval("dave", "db2")
	dep.accept(removal)
	dep.refuse(broker.Conflict, handOver())
	dep.accept(handOver(policy.PinOf(removal)))
	dep.wantCode("removal-operator-leaving", dep.signRemoval("dave", "web1"))
}
