package broker_test

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestAGrantByLabelCoversLaterHosts(t *testing.T) {
	c := newCompany(t, func(r *policy.Role, _ *policy.Document) { r.ByLabel = true })
	byLabel := func(r *statement.Request) {
		r.Hosts = nil
		r.Labels = map[string]string{"site": "a"}
	}
	approved := func(role statement.RoleName, only ...[]statement.HostName) broker.Dossier {
		d := broker.Dossier{Request: c.SignRequest("alice", role, "", 3600, brokertest.Key(t), byLabel)}
		for i, hosts := range only {
			d.Decisions = append(d.Decisions, c.Approve([]statement.Person{"bob", "carol"}[i], d.Request,
				func(d *statement.Decision) { d.Hosts = hosts }))
		}
		return d
	}
	all := c.prove(approved("db-admin", nil))
	one := c.prove(approved("db-admin", []statement.HostName{"db1"}, nil))
	if !all.HasOpenHosts() || one.HasOpenHosts() {
		t.Errorf("open hosts: by label: %v; narrowed to db1: %v", all.HasOpenHosts(), one.HasOpenHosts())
	}
	now := brokertest.Now()
	host := func(name statement.HostName, tier, site string, admitted statement.Time) broker.Host {
		return broker.Host{Name: name, Labels: map[string]string{"tier": tier, "site": site}, Admitted: admitted}
	}
	restored := host("db1", "db", "a", 1)
	restored.Restored = now + 1
	for name, want := range map[string]struct {
		host     broker.Host
		all, one bool
	}{
		"the approver's host":       {host("db1", "db", "a", 1), true, true},
		"another with the labels":   {host("db2", "db", "a", 1), true, false},
		"one that enrolled later":   {host("db1", "db", "a", now+5), true, false},
		"one with another label":    {host("db1", "db", "b", 1), false, false},
		"one that the role lacks":   {host("db1", "web", "a", 1), false, false},
		"one that knows of restore": {restored, false, false},
	} {
		errAll := all.LiveOn(want.host, now+10)
		errOne := one.LiveOn(want.host, now+10)
		if (errAll == nil) != want.all || (errOne == nil) != want.one {
			t.Errorf("%s: by label: %v; narrowed to db1: %v", name, errAll, errOne)
		}
	}
	c.wantRefused(approved("db-admin", []statement.HostName{"db1"}, []statement.HostName{"db2"}), "approvals-leave-no-host")
	c.wantRefused(approved("root", nil, nil), "labels-not-allowed")
}

func TestGrantCoversHostByNameOrByLabelIfItsRoleIncludesTheHost(t *testing.T) {
	for name, c := range map[string]struct {
		grant broker.Grant
		want  bool
	}{
		"by its name":                {broker.Grant{Hosts: []statement.HostName{"db1"}}, true},
		"by another name":            {broker.Grant{Hosts: []statement.HostName{"db2"}}, false},
		"by label, within the role":  {broker.Grant{Labels: db1.Labels, Reach: policy.Selector{Any: true}}, true},
		"by label, outside the role": {broker.Grant{Labels: db1.Labels}, false},
	} {
		if c.grant.Selects(db1.Name, db1.Labels) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}

func TestLookupFindsTheLastRevisionBeforeAHostLeftTheRole(t *testing.T) {
	dep := newDeployment(t)
	dep.revise(changeRole("db-admin", func(r *policy.Role) { r.Hosts.Labels = map[string]string{"tier": "web"} }))
	grant := broker.Grant{Role: "db-admin", Labels: db1.Labels}
	labels := func(*policy.Document) map[string]string { return db1.Labels }
	for requested, want := range map[uint64]uint64{1: 1, 2: 0} {
		if got := broker.LastSelecting(dep.Chain, requested, grant.Scope, db1.Name, labels); got != want {
			t.Errorf("requested under revision %d: got %d, want %d", requested, got, want)
		}
	}
}
