package clustertest

import (
	"time"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// ClosePeriod prepares the audit log for archiving, and returns the archive snapshot. It pads the log to a multiple of
// statement.ArchiveStep events, and waits until they are old enough to archive. The retention period, Setup.Keep, must
// be 1 second.
func (c *Cluster) ClosePeriod() *carryover.Snapshot {
	c.Deployment.T.Helper()
	var events uint64
	c.View(c.Leader(), func(s *fsm.State) { events = s.Index() })
	for range statement.ArchiveStep - events%statement.ArchiveStep {
		c.FileAnywhere()
	}
	c.Pass(2 * time.Second)
	leader := c.Leader()
	from, err := c.Node(leader).ArchiveSnapshot()
	if err != nil {
		c.Deployment.T.Fatal(err)
	}
	return logtest.CarryoverAfter(c.Deployment.T, from, c.Events(leader))
}

// WaitForDrop waits until every running broker has dropped the events before first.
func (c *Cluster) WaitForDrop(first uint64) {
	c.Deployment.T.Helper()
	for _, name := range c.Members() {
		c.WaitFor(string(name)+" drops", func() bool { return c.Node(name) == nil || c.Node(name).First() == first })
	}
}
