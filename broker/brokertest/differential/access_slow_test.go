//go:build slow

package differential

import (
	"testing"

	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
)

func TestAccessDecisionsMatchReferenceModelForEveryOutcome(t *testing.T) {
	outcomes := compareAccessCases(t, 7000)
	for _, way := range model.AllWays {
		outcomes.Require(t, 2, "granted: "+string(way))
	}
	outcomes.Require(t, 2, "granted: on a host in a pool", "granted: on a relabelled host", "granted: sudo_from",
		"granted: groups", "granted: request under an older revision",
		"admitted: by an operator", "admitted: by a pool's key", "admitted: by the instance")
	outcomes.Require(t, 0, "enrolment: verified", "enrolment: in doubt", "enrolment: refused", "enrolment: pinned",
		"enrolment: left out of the pins", "valid: block", "valid: unblock", "valid: restore", "valid: removal",
		"reader: proved", "reader: refused", "certificate accepted: true", "certificate accepted: false",
		"granted: to a user who was listed again", "admitted: in a batch")
	for _, flaw := range generate.BatchFlaws {
		outcomes.Require(t, 0, "flaw: batch: "+flaw.Name)
	}
	for _, flaw := range generate.Flaws {
		outcomes.Require(t, 0, "flaw: "+flaw.Name)
	}
	requireEveryRefusal(t, outcomes)
}
