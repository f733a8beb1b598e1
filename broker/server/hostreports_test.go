package server

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// submitReport signs a report as a host and files it.
func (s *testBroker) submitReport(name statement.HostName, r statement.Report) {
	s.t.Helper()
	signer, err := ssh.NewSignerFromSigner(s.hosts[name])
	s.must(err)
	s.reports[name]++
	r.Head = s.deployment.Head(statement.KindReport, "")
	r.Sequence = s.reports[name]
	r.At = brokertest.Now()
	if r.Service == "" {
		r.Service = "pim-hostd"
	}
	r.Host = name
	p, err := statement.Sign(r, signer)
	s.must(err)
	s.mustSubmit(p)
}

// openReport verifies a signed report and returns its body.
func (s *testBroker) openReport(p *statement.Proof) statement.Report {
	s.t.Helper()
	opened, err := statement.Open(*p)
	s.must(err)
	return opened.Body.(statement.Report)
}

func TestOnlyOperatorsAuditorsAndStewardsCanReadHostReports(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	s.submitReport("db1", statement.Report{What: statement.HostReady, Mode: statement.Observing, Version: "0.6.0",
		Items: []string{"sudo: /etc/sudoers: NOPASSWD for ops"}})
	s.submitReport("db1", statement.Report{What: statement.HostPrivileges,
		Items: []string{"group: sudo: mallory", "key: /root/.ssh/authorized_keys: 2"}})
	for _, person := range []statement.Person{"alice", "mallory", "bob"} {
		if _, err := s.clientOf(person).HostReports(t.Context(), "db1"); broker.KindOf(err) != broker.Denied {
			t.Errorf("%s: %v", person, err)
		}
		all, err := s.clientOf(person).Hosts(t.Context())
		s.must(err)
		if all.Hosts[0].Readiness != nil || all.Hosts[0].StandingPrivilege != nil {
			t.Errorf("%s may read the reports: %+v", person, all.Hosts[0])
		}
	}
	for _, person := range []statement.Person{"dave", "frank"} {
		one, err := s.clientOf(person).HostReports(t.Context(), "db1")
		s.must(err)
		ready := s.openReport(one.Readiness)
		stands := s.openReport(one.StandingPrivilege)
		if diff := cmp.Diff([]string{"sudo: /etc/sudoers: NOPASSWD for ops"}, ready.Items); diff != "" ||
			ready.Mode != statement.Observing {
			t.Errorf("%s: %+v %s", person, ready, diff)
		}
		if diff := cmp.Diff([]string{"group: sudo: mallory", "key: /root/.ssh/authorized_keys: 2"},
			stands.Items); diff != "" {
			t.Errorf("%s: %s", person, diff)
		}
		all, err := s.clientOf(person).Hosts(t.Context())
		s.must(err)
		if h := all.Hosts[0]; h.Name != "db1" || h.Readiness == nil || h.Readiness.Version != "0.6.0" ||
			h.Readiness.Items != 1 || h.StandingPrivilege == nil || h.StandingPrivilege.Items != 2 {
			t.Errorf("%s: %+v", person, h)
		}
	}
	if _, err := s.clientOf("frank").HostReports(t.Context(), "db9"); broker.KindOf(err) != broker.Missing {
		t.Errorf("a host that is not there: %v", err)
	}
}

func TestHostReportsAreServedInPages(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	for i := range hostReportsPage {
		s.enrol(statement.HostName(fmt.Sprintf("m%03d", i)), "web")
	}
	var names []statement.HostName
	s.must(s.clientOf("frank").AllHostReports(t.Context(), func(one api.HostReport) error {
		names = append(names, one.Host)
		return nil
	}))
	if len(names) != hostReportsPage+2 || names[0] != "db1" || names[len(names)-1] != "web1" {
		t.Errorf("%d hosts: %v", len(names), names)
	}
}

// TestGrantShowsOnWhichHostsItHasEnded checks that the holder sees on which hosts the grant has ended.
func TestGrantShowsOnWhichHostsItHasEnded(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	s.mustSubmit(s.endOf("alice", grant, statement.Return))
	s.submitReport("db1", statement.Report{What: statement.GrantEnded, Grant: string(grant), Sessions: 1, Processes: 3})
	view, err := s.clientOf("alice").Grant(t.Context(), string(grant))
	s.must(err)
	if len(view.EndedOn) != 1 || view.EndedOn[0].Host != "db1" || view.EndedOn[0].Processes != 3 {
		t.Errorf("%+v", view.EndedOn)
	}
}

func TestHeartbeatTellsHostsTheClustersRulesVersion(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	stream, err := watchAsHost(t.Context(), s.hostClient("db1"), nil)
	s.must(err)
	defer stream.Close()
	for {
		frame, err := stream.Next()
		s.must(err)
		if frame.Beat != 0 {
			if frame.Rules != event.Rules {
				t.Errorf("rules %d", frame.Rules)
			}
			return
		}
	}
}
