package main

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// web9 reports a command and residue under alice's grant on web1, and then residue under erin's grant on web9. Brokers
// act on alerts in order, so they have passed alice's grant when erin's is revoked.
func TestThreat_HostCannotTriggerRevocationOfOtherHostsGrants(t *testing.T) {
	r := newTestClusterWithPolicy(t, func(doc *policy.Document) {
		role := doc.Roles["web-deploy"]
		role.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.Residue: policy.EndGrant}
		doc.Roles["web-deploy"] = role
	})
	r.startAll()
	file := func(p statement.Proof) broker.GrantID {
		t.Helper()
		answer, err := r.submit(r.as("dave"), p)
		r.must(err)
		return answer.Request.Stem().Grant()
	}
	identity := brokertest.Key(t)
	file(r.deployment.Enrolment("web9", "web", identity))
	alices := file(r.newRequest("alice"))
	erins := file(r.deployment.SignRequest("erin", "web-deploy", "web9", 600, r.deployment.Keys["erin"], nil))
	for i, report := range []statement.Report{
		{What: statement.CommandRan, Grant: string(alices), Account: "root", Command: "/usr/bin/shred"},
		{What: statement.ResidueFound, Grant: string(alices), Items: []string{"planted"}},
		{What: statement.ResidueFound, Grant: string(erins), Items: []string{"left"}},
	} {
		file(r.signReport("web9", identity, uint64(i+1), report))
	}
	revoked := func(grant broker.GrantID) bool {
		return slices.ContainsFunc(r.log(r.leader()), func(e event.Event) bool {
			ended, is := e.(*event.GrantRevoked)
			return is && ended.Grant == grant
		})
	}
	r.waitFor("the end of erin's grant", func() bool { return revoked(erins) })
	if revoked(alices) {
		t.Error("web9 ended a grant on web1")
	}
	for grant, want := range map[broker.GrantID]int{alices: 0, erins: 1} {
		activity, err := r.as("frank").Activity(t.Context(), grant, 0)
		if err != nil || len(activity.Reports) != want {
			t.Errorf("%d reports count for %s, want %d: %v", len(activity.Reports), grant, want, err)
		}
	}
	frank := r.joinedUser("frank")
	var exported string
	r.waitFor("the reports in the record", func() bool {
		exported = frank.mustRun(0, "audit", "export", "--format", "csv")
		return strings.Contains(exported, "planted")
	})
	for line := range strings.Lines(exported + frank.mustRun(0, "alerts", "-o", "json")) {
		if strings.Contains(line, "alice") && (strings.Contains(line, "planted") || strings.Contains(line, "shred")) {
			t.Errorf("web9's report is put down to alice: %s", line)
		}
	}
}

func (r *testCluster) signReport(host statement.HostName, identity ssh.Signer, sequence uint64,
	report statement.Report) statement.Proof {
	report.Head = r.deployment.Head(statement.KindReport, "")
	report.Host = host
	report.Sequence = sequence
	report.Service = "pim-hostd"
	report.At = report.Created
	proof, err := statement.Sign(report, identity)
	r.must(err)
	return proof
}
