package requestview

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

const now statement.Time = 1_800_000_000

func rootRequest() client.Request {
	doc := brokertest.Policy(now, func(string) statement.Key { return "" })
	return client.Request{Under: &doc, Needs: []broker.Need{{Count: 2}}, Request: statement.Request{Head: statement.Head{Person: "alice"},
		Role: "root", Hosts: []statement.HostName{"db1", "db2"}, Duration: 3600, Expires: now + 60}}
}

func TestRequestSummaryStatesEffectiveAccessHostsAndDuration(t *testing.T) {
	granted := func(from statement.Time, ended *broker.Ended) func(*client.Request) {
		return func(r *client.Request) {
			r.Grant = &broker.Grant{Hosts: []statement.HostName{"db1"}, From: from, Until: from + 600, Ended: ended}
		}
	}
	for want, edit := range map[string]func(*client.Request){
		"alice wants full root on 2 hosts for 1 hour":      func(r *client.Request) { r.Duration = statement.Day },
		"alice wants full root on 2 hosts for 1 hour more": func(r *client.Request) { r.Extends = "g-other" },
		"alice wants full root on every host with tier=db for 1 hour": func(r *client.Request) {
			r.Hosts = nil
			r.Labels = map[string]string{"tier": "db"}
		},
		"alice wants a shell as postgres and 1 sudo command on 2 hosts for 1 hour 2 minutes": func(r *client.Request) {
			r.Role = "db-admin"
			r.Duration = 3661
		},
		"alice wants the role removed on 2 hosts for 1 hour": func(r *client.Request) { r.Role = "removed" },
		"alice requested full root on 2 hosts for 1 hour":    func(r *client.Request) { r.Expires = now - 1 },
		"alice has full root on db1 for 10 minutes":          granted(now, nil),
		"alice will have full root on db1 for 10 minutes":    granted(now+600, nil),
		"alice had full root on db1 for 10 minutes":          granted(now-600, nil),
		"alice was granted full root on db1":                 granted(now, &broker.Ended{How: broker.EndedByRevoke, At: now}),
	} {
		r := rootRequest()
		edit(&r)
		if got := NewSentence(r, now).String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRoleSummaryNamesSudoCommandOnlyIfSingleAndHarmless(t *testing.T) {
	for want, commands := range map[string][]policy.Command{
		"sudo systemctl restart nginx": {"/usr/bin/systemctl restart nginx"},
		"2 sudo commands":              {"/usr/bin/systemctl restart nginx", "/usr/sbin/reboot"},
		"full root":                    {"/usr/bin/less /var/log/syslog"},
	} {
		if got := WhatText(policy.Role{Sudo: []policy.SudoRule{{As: "root", Commands: commands}}}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestApprovalCountIncludesOnlyApprovalsThatCountTowardTheQuorum(t *testing.T) {
	approval := func(by statement.Person) client.Decision {
		return client.Decision{Counts: true,
			Decision: statement.Decision{Head: statement.Head{Person: by, NotAfter: now}, Verdict: statement.Approve}}
	}
	r := rootRequest()
	r.Decisions = []client.Decision{approval("bob"), approval("carol")}
	r.Needs = []broker.Need{{Count: 1}}
	if got := summarise(r, now).Approvals; got != "1 of 2 approvals" {
		t.Errorf("with two approvals for one place: %s", got)
	}
	r.AwaitsBroker = true
	r.View.MoreApprovals = 1
	if got := summarise(r, now).Approvals; got != "2 of 3 approvals" {
		t.Errorf("with one more that a hook requires: %s", got)
	}
}
