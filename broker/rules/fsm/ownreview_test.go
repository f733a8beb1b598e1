package fsm

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestSoleAdminMayCloseOwnBreakGlassSessionAndItsAlert(t *testing.T) {
	for _, rules := range []int{8, 9} {
		dep := newDeploymentUnder(t, rules)
		dep.accept(dep.signRevision(func(doc *policy.Document) { doc.Auditors = []statement.Person{"dave"} }))
		entered := dep.signReport("db1", breakglassReport("e-1", "c1", "dave"))
		dep.accept(entered)
		dep.accept(dep.signReport("db1", exitReport("e-1")))
		review := dep.signBreakglassReview("dave", entered)
		ack := dep.sign(statement.Acknowledgement{Head: dep.head(statement.KindAcknowledgement, "dave"), Own: true,
			Alerts: []statement.AlertID{{Event: 1, N: 1}}, Reason: "it was me"}, key("dave"))
		if rules == 8 {
			dep.refuseWith("review-own", review)
			dep.refuseWith("rules-too-old", ack)
		} else {
			dep.accept(review)
			dep.accept(ack)
		}
	}
}
