package broker_test

import (
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

func TestGrantProofWithTooManyDecisionsOrCertificatesIsRefused(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "db-admin", "db1")
	yes := dep.signApproval("bob", p)
	desk := dep.signCertificate("alice", p, "alice desk")
	for counts, want := range map[[2]int]broker.Code{
		{broker.MaxDecisions, broker.MaxCertificates}: "",
		{broker.MaxDecisions + 1, 0}:                  "decisions-too-many",
		{1, broker.MaxCertificates + 1}:               "certificates-too-many",
	} {
		g, err := broker.Prove(dep.Chain, broker.Dossier{Request: p,
			Decisions:    slices.Repeat([]statement.Proof{yes}, counts[0]),
			Certificates: slices.Repeat([]statement.Proof{desk}, counts[1])})
		if codeOf(err) != want || (err == nil && len(g.Keys) != 2) {
			t.Errorf("%v: %d keys, %v; want %q", counts, len(g.Keys), err, want)
		}
	}
}

func TestApprovalAtLastSecondWithUnchangedDurationIsValid(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "db-admin", "db1")
	dep.now += 3600
	d := dep.dossier(p, dep.signEditedDecision(key("bob"), dep.draftDecision("bob", statement.Approve, p),
		func(d *statement.Decision) { d.Duration = 1800 }))
	for range 2 {
		if g, err := broker.Prove(dep.Chain, d); err != nil || g.Newest != dep.now || g.Alarm {
			t.Errorf("newest statement at %s, want %s; alarm: %v; %v", g.Newest, dep.now, g.Alarm, err)
		}
		dep.now += 60
		d.Certificates = []statement.Proof{dep.signCertificate("alice", p, "alice desk")}
	}
}

func TestHostRefusesGrantIfItEndedOrIsOlderThanARestoreOrEnrolment(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "db-admin", "db1")
	now := dep.now
	proven, err := broker.Prove(dep.Chain, dep.dossier(p, dep.signApproval("bob", p)))
	if err != nil {
		t.Fatal(err)
	}
	type (
		grant = broker.Grant
		host  = broker.Host
	)
	for name, c := range map[string]struct {
		change func(*grant, *host)
		want   broker.Code
	}{
		"ended":                       {func(g *grant, _ *host) { g.Ended = &broker.Ended{} }, "grant-ended"},
		"restored before the request": {func(_ *grant, h *host) { h.Restored = now - 1 }, ""},
		"restored in its second":      {func(_ *grant, h *host) { h.Restored = now }, "grant-before-restore"},
		"admitted in its second":      {func(_ *grant, h *host) { h.Admitted = now }, ""},
		"admitted after it":           {func(_ *grant, h *host) { h.Admitted = now + 1 }, "grant-before-host"},
		"a statement a minute ahead":  {func(g *grant, _ *host) { g.Newest = now + 60 }, ""},
		"stored without its time":     {func(g *grant, _ *host) { g.Asked = 0 }, ""},
	} {
		g := proven
		h := db1
		c.change(&g, &h)
		if err := g.LiveOn(h, now); codeOf(err) != c.want {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestAdminRoleGrantCannotIncludeHostsOrCertificateKeys(t *testing.T) {
	dep := newDeployment(t)
	dep.revise(brokertest.WithAdminRoles)
	draft := dep.draftRequest("erin", "operator", "db1")
	approved := func(r statement.Request) broker.Dossier {
		p := dep.sign(r, key("erin"))
		return dep.dossier(p, dep.signApproval("bob", p))
	}
	if _, err := broker.Prove(dep.Chain, approved(draft)); codeOf(err) != "admin-role-mismatch" {
		t.Errorf("requested for a host: %v", err)
	}
	d := approved(edited(draft, brokertest.ForAdmin))
	if g, err := broker.Prove(dep.Chain, d); err != nil || g.HasOpenHosts() {
		t.Errorf("%+v, %v", g, err)
	}
	d.Certificates = []statement.Proof{dep.signCertificate("erin", d.Request, "erin desk")}
	if _, err := broker.Prove(dep.Chain, d); codeOf(err) != "certificate-for-admin" {
		t.Errorf("with a key: %v", err)
	}
}
