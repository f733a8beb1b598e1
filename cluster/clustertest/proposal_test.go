package clustertest

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

func TestProposedRevisionSurvivesLeaderFailure(t *testing.T) {
	WithCluster(t, 3, Setup{}, func(t *testing.T, c *Cluster) {
		d := c.Deployment
		c.FileAnywhere()
		two := d.SignPolicy(d.NextPolicy(func(doc *policy.Document) {
			doc.Stewards = policy.Stewards{Threshold: 2, People: []statement.Person{"dave", "gwen"}}
		}), "dave")
		c.Decide(two)
		d.AdoptPolicy(two)
		next := d.NextPolicy(func(*policy.Document) {})
		c.Decide(d.SignPolicy(next, "dave"))
		leader := c.Leader()
		c.Kill(leader)
		c.Decide(d.SignPolicy(next, "gwen"))
		d.AdoptPolicy(d.SignPolicy(next, "dave", "gwen"))
		c.Start(leader)
		c.Ready(leader)
		c.View(leader, func(s *fsm.State) {
			if s.Chain().Ref() != d.Chain.Ref() {
				t.Errorf("the brokers follow revision %d, want %d", s.Chain().Ref().Revision, next.Revision)
			}
		})
	})
}
