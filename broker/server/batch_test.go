package server

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// submitRuns submits a batch of n sudo runs. Their commands start with consecutive numbers, beginning at first.
func (s *testBroker) submitRuns(host statement.HostName, grant broker.GrantID, first, n int, arguments string) {
	var runs []statement.Report
	for i := range n {
		runs = append(runs, statement.Report{What: statement.CommandRan, Grant: string(grant), Service: "sudo",
			Account: "postgres", At: brokertest.Now(), Command: fmt.Sprint(first+i, arguments)})
	}
	s.submitReport(host, brokertest.Batch(runs...))
}

func TestBatchedHostReportsAreServedInPagesOfBoundedSize(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	const batches = 20
	for range batches {
		s.submitRuns("db1", grant, 0, 30, strings.Repeat("x", 2000))
	}
	s.submitRuns("web1", grant, 0, 2, "")
	first, err := s.clientOf("alice").Activity(t.Context(), grant, 0)
	s.must(err)
	second, err := s.clientOf("alice").Activity(t.Context(), grant, first.After)
	s.must(err)
	if first.After == 0 || second.After != 0 || len(first.Reports)+len(second.Reports) != batches {
		t.Errorf("%d batches until %d, then %d until %d", len(first.Reports), first.After, len(second.Reports), second.After)
	}
}

func TestApproverSeesRequestersLatestCommandsFromBatchedReports(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	s.submitRuns("db1", grant, 0, 9, "")
	s.submitRuns("db1", grant, 9, 9, "")
	s.submitRuns("db1", grant, 18, 2, "")
	ask := s.deployment.SignRequest("alice", "db-admin", "db1", 3600, brokertest.Key(t), nil)
	s.mustSubmit(s.endOf("alice", grant, statement.Return))
	s.mustSubmit(ask)
	id := broker.StemOf(ask.Hash()).Request()
	bob := s.joinAs("bob")
	if sent, err := auditquery.Earlier(t.Context(), s.clientOf("bob"), id); err != nil || len(sent.Grants[0].Reports) != 2 {
		t.Fatalf("want the last two batches: %v", err)
	}
	r, err := bob.Find(t.Context(), string(id))
	s.must(err)
	e, err := bob.Earlier(t.Context(), r)
	if err != nil || e.Grants[0].SudoRuns != 20 || len(e.Grants[0].Reports) != 5 {
		t.Fatalf("%+v, %v", e, err)
	}
	for i, report := range e.Grants[0].Reports {
		if report.Text != fmt.Sprint(15+i) || !report.Verified {
			t.Errorf("report %d: %+v", i, report)
		}
	}
}
