package fsm

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// The state keeps which hosts reported the end, as long as it keeps the grant.
func TestStateRecordsWhichHostsReportedEndOfGrant(t *testing.T) {
	dep := newFourBrokers(t)
	p := dep.signRequest("alice", "db-admin", "db1", "db2")
	dep.accept(p)
	dep.accept(dep.signApproval("bob", p))
	dep.accept(dep.signEnd("alice", statement.Return, p))
	ended := func(name statement.HostName, sessions, processes int) {
		dep.accept(dep.signReport(name, statement.Report{What: statement.GrantEnded, Service: "pim-hostd",
			Grant: string(dep.requestOf(p).Grant.ID), Sessions: sessions, Processes: processes}))
	}
	first := dep.now
	ended("db2", 1, 4)
	dep.now += 7
	ended("db1", 0, 0)
	ended("web1", 3, 3) // never was a host of the grant
	dep.now += 60
	ended("db2", 0, 2)
	want := []broker.EndedOn{{Host: "db1", At: first + 7}, {Host: "db2", At: first, Sessions: 1, Processes: 6}}
	if diff := cmp.Diff(want, dep.requestOf(p).EndedOn.All()); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
	restored := dep.fromSnapshot()
	again, _ := restored.Request(dep.requestOf(p).ID)
	if diff := cmp.Diff(want, again.EndedOn.All()); diff != "" || restored.Digest() != dep.state.Digest() {
		t.Errorf("the state from a snapshot differs: %s", diff)
	}
}

// The time is the host's, but never later than the event's.
func TestEndOfGrantReportedByHostIsNeverDatedLaterThanItsEvent(t *testing.T) {
	dep := newFourBrokers(t)
	p := dep.openGrant()
	r := statement.Report{What: statement.GrantEnded, Service: "pim-hostd", Grant: string(dep.requestOf(p).Grant.ID)}
	r.Head = dep.head(statement.KindReport, "")
	r.Host = "db1"
	r.Sequence = 1
	r.At = dep.now + 5000
	dep.accept(dep.sign(r, key("db1 identity")))
	if said := dep.requestOf(p).EndedOn.All(); len(said) != 1 || said[0].At != dep.now {
		t.Errorf("%+v", said)
	}
}

func TestBrokerKeepsEachHostsLatestReportsOnReadinessAndPrivileges(t *testing.T) {
	dep := newFourBrokers(t)
	if h, _ := dep.state.Host("db1"); h.Readiness != nil || h.StandingPrivilege != nil {
		t.Fatalf("%+v", h)
	}
	ready := dep.accept(dep.signReport("db1",
		statement.Report{What: statement.HostReady, Service: "pim-hostd", Mode: statement.Observing, Version: "0.6.0",
			Items: []string{"sudo: /etc/sudoers: NOPASSWD"}}))
	stands := dep.accept(dep.signReport("db1", statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"}))
	dep.accept(dep.signRefusalReport("db1", 3))
	h, _ := dep.state.Host("db1")
	if diff := cmp.Diff(&broker.Readiness{LastReport: broker.LastReport{Index: ready.Index, At: dep.now, Items: 1},
		Mode: statement.Observing, Version: "0.6.0"}, h.Readiness); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(&broker.LastReport{Index: stands.Index, At: dep.now}, h.StandingPrivilege); diff != "" {
		t.Error(diff)
	}
}
