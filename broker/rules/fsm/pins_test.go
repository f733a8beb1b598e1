package fsm

import (
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
)

// dave enrols or removes a host at the moment in which a revision replaces him.
func TestHostEnrolmentAndConcurrentReplacementOfOperatorCannotBothSucceed(t *testing.T) {
	start := func(t *testing.T, rules int, delay statement.Seconds) *deployment {
		dep := newDeploymentUnder(t, rules)
		dep.accept(dep.signRevision(func(doc *policy.Document) {
			addCustodians(doc)
			doc.Stewards.Delay = delay
		}))
		dep.now = dep.now.Add(MaxAge + 1) // the first hosts are no longer new
		return dep
	}
	handOver := func(dep *deployment, pins ...policy.Pin) statement.Proof {
		return dep.signRevision(func(doc *policy.Document) {
			doc.Operators = []statement.Person{"bob"}
			doc.Pins = map[statement.Key][]policy.Pin{doc.People["dave"].Keys[0]: append([]policy.Pin{}, pins...)}
		})
	}
	for name, sign := range map[string]func(*deployment) statement.Proof{
		"enrolment": func(dep *deployment) statement.Proof { return dep.signEnrolment("db3", "db") },
		"removal":   func(dep *deployment) statement.Proof { return dep.signRemoval("dave", "db2") },
	} {
		for _, delay := range []statement.Seconds{0, 600} {
			t.Run(fmt.Sprint("the ", name, " is first, with a delay of ", delay), func(t *testing.T) {
				dep := start(t, feature.OutdatedPinCheck, delay)
				message := sign(dep)
				dep.accept(message)
				dep.refuse(broker.Conflict, handOver(dep))
				dep.accept(handOver(dep, policy.PinOf(message)))

				old := start(t, feature.OutdatedPinCheck-1, delay)
				old.accept(sign(old))
				old.accept(handOver(old))
			})
		}
	}
	t.Run("the revision is first", func(t *testing.T) {
		dep := start(t, feature.OutdatedPinCheck, 600)
		dep.accept(handOver(dep))
		dep.wantCode("removal-operator-leaving", dep.signRemoval("dave", "db2"))

		old := start(t, feature.OutdatedPinCheck-1, 600)
		old.accept(handOver(old))
		old.accept(old.signRemoval("dave", "db2"))
	})
}
