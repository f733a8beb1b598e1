package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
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

func TestActivityHasBatchesInPagesOfBoundedSize(t *testing.T) {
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

func (s *testBroker) activityOf020(grant broker.GrantID) (reports []statement.Proof, refusal string) {
	return s.activityUnder("5", grant)
}

// activityUnder reads every page of a grant's activity as a client of the given rules version. It returns the reports
// that it got, and the body of the refusal that stopped it, if any.
func (s *testBroker) activityUnder(rules string, grant broker.GrantID) (reports []statement.Proof, refusal string) {
	for after := uint64(0); ; {
		request := httptest.NewRequest(http.MethodGet, fmt.Sprintf("/v1/activity/%s?after=%d", grant, after), nil)
		header, err := s.reader("alice").Sign(request.Method, request.RequestURI)
		s.must(err)
		request.Header = header
		request.Header.Set(api.HeaderRules, rules)
		answer := httptest.NewRecorder()
		s.server.ServeHTTP(answer, request)
		if answer.Code != http.StatusOK {
			return reports, answer.Body.String()
		}
		var page struct {
			Reports []statement.Proof `json:"reports"`
			After   uint64            `json:"after,omitzero"`
		}
		s.must(statement.DecodeStrict(answer.Body.Bytes(), &page))
		reports = append(reports, page.Reports...)
		if page.After <= after {
			return reports, ""
		}
		after = page.After
	}
}

func TestAnOlderClientGetsAllThatItCanReadAndLearnsOfTheRest(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	run := statement.Report{What: statement.CommandRan, Grant: string(grant), Service: "sudo", Account: "postgres",
		At: brokertest.Now(), Command: "/usr/bin/id"}
	s.submitReport("db1", run)
	if reports, refusal := s.activityOf020(grant); len(reports) != 1 || refusal != "" {
		t.Errorf("without a batch: %d reports, %s", len(reports), refusal)
	}
	for range 17 { // they fill the first page
		s.submitRuns("db1", grant, 0, 30, strings.Repeat("x", 2000))
	}
	s.submitReport("db1", run)
	if reports, refusal := s.activityOf020(grant); len(reports) != 2 || !strings.Contains(refusal, "update pim-ssh") {
		t.Errorf("with batches: %d reports, %q", len(reports), refusal)
	}
}

// Release 0.3.0 skips a report that it cannot decode, without a word.
func TestAnOlderClientLearnsThatItCannotReadChangesLeftBehind(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	s.submitRuns("db1", grant, 0, 2, "")
	s.submitReport("db1", statement.Report{What: statement.GrantEnded, Grant: string(grant), Service: "pim-hostd",
		At: brokertest.Now(), Order: statement.Ahead})
	if reports, refusal := s.activityUnder("6", grant); len(reports) != 1 || refusal != "" {
		t.Errorf("with an end that is ahead: %d reports, %s", len(reports), refusal)
	}
	s.submitReport("db1", statement.Report{What: statement.ResidueFound, Grant: string(grant), Service: "pim-hostd",
		At: brokertest.Now(), Items: []string{"planted: /etc/sudoers.d/x: sudo rules"}}.WithFields())
	if reports, refusal := s.activityUnder("6", grant); len(reports) != 1 || !strings.Contains(refusal, "update pim-ssh") {
		t.Errorf("rules 6: %d reports, %q", len(reports), refusal)
	}
	if reports, refusal := s.activityUnder("7", grant); len(reports) != 3 || refusal != "" {
		t.Errorf("rules 7: %d reports, %q", len(reports), refusal)
	}
}

func TestAnApproverSeesTheLastRunsInBatches(t *testing.T) {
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
