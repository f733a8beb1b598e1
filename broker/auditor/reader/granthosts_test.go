package reader

import (
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// reviseHosts adopts a revision that sets the tier label of db2, and limits db-admin to the given hosts.
func (s *scenario) reviseHosts(tier string, hosts ...statement.HostName) {
	s.Now += 300
	revision := s.SignPolicy(s.NextPolicy(func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Hosts = policy.Selector{Names: hosts}
		doc.Roles["db-admin"] = role
		doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{"db2"}, Labels: map[string]string{"tier": tier}}}
		doc.V = policy.Version
	}), "dave")
	s.AdoptPolicy(revision)
	s.Add(&event.PolicyAdopted{Revision: s.Chain.Ref().Revision, Proof: revision})
	s.Now += 300
}

// The grant is for tier=db. db1 reports its end, and db2 is cut off.
func TestAuditExpectsReportsFromEveryHostThatTheGrantEverCovered(t *testing.T) {
	selected := func(s *scenario) { s.reviseHosts("db", "db1", "db2") }
	outsideRole := func(s *scenario) { s.reviseHosts("db", "db1") }
	otherLabel := func(s *scenario) { s.reviseHosts("web", "db1", "db2") }
	dropped := func(s *scenario) {
		s.Add(&event.HostDropped{Pool: "app", PoolHost: event.PoolHost{Host: "db2", Identity: s.identityOf("db2")}})
		s.Now += 600
	}
	type steps []func(*scenario)
	for name, c := range map[string]struct {
		before, during, after steps
		counts                bool
	}{
		"the role is widened":                 {steps{outsideRole}, steps{selected}, nil, true},
		"the role is widened for a while":     {steps{outsideRole}, steps{selected, outsideRole}, nil, true},
		"the role is narrowed":                {steps{selected}, steps{outsideRole}, nil, true},
		"the host gains the label":            {steps{otherLabel}, steps{selected}, nil, true},
		"the host loses the label":            {steps{selected}, steps{otherLabel}, nil, true},
		"brokers drop a host without a pool":  {steps{selected, dropped}, nil, nil, true},
		"the role was narrowed before":        {steps{selected, outsideRole}, nil, nil, false},
		"the role is widened afterwards":      {steps{outsideRole}, nil, steps{selected}, false},
		"the host gains the label afterwards": {steps{otherLabel}, nil, steps{selected}, false},
		"label and role never match together": {steps{otherLabel}, steps{outsideRole}, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScriptedScenario(t)
			run := func(all steps) {
				for _, step := range all {
					step(s)
				}
			}
			s.hostKeys["db2"] = brokertest.Key(t)
			s.Add(&event.HostEnrolled{Host: "db2", Proof: s.Enrolment("db2", "db", s.hostKeys["db2"])})
			run(c.before)
			g := s.open("alice")
			run(c.during)
			s.end(g)
			run(c.after)
			s.open("erin", "db2") // so a question about the period reads db2 in any case
			auditorOf(t, s).wantHostCounted(t, g, c.counts)
		})
	}
}

func (a *auditor) wantHostCounted(t *testing.T, g broker.Grant, counts bool) {
	want := ""
	if counts {
		want = "reports-missing db2"
	}
	for _, entry := range []entryPoint{grantsEntry, recordingsEntry, evidenceEntry} {
		got := must(a.read(entry, Selection{Question: summary.Question{ID: string(g.ID)}}))
		if reasonsOf(got.verdict) != want {
			t.Errorf("%s: got %q, want %q", entry.name, reasonsOf(got.verdict), want)
		}
	}
	if got := reasonsOf(must(a.answer(Selection{})).Grants[0].Verdict); got != want {
		t.Errorf("among other grants: got %q, want %q", got, want)
	}
	for _, noIndex := range []bool{false, true} {
		onHost := must(a.answer(Selection{Question: summary.Question{Host: "db2", Person: "alice"}, NoIndex: noIndex}))
		if isListed := len(onHost.Grants) > 0; isListed != counts {
			t.Errorf("listed for db2 (no index: %t): %t", noIndex, isListed)
		}
	}
}

func TestQueryByHostFindsGrantEvenIfALaterRevisionAddedThatHost(t *testing.T) {
	s := newScriptedScenario(t)
	s.reviseHosts("db", "db2")
	g := s.open("alice")
	s.reviseHosts("db", "db1", "db2")
	for _, q := range []summary.Question{{Host: "db1", ID: string(g.ID)}, {Host: "db1", Since: s.Now}} {
		found, err := s.selection(t, Selection{Question: q}, s.serveAll(t, s.Events)).Grants()
		if len(found) != 1 {
			t.Errorf("%+v: %d grants, %v", q, len(found), err)
		}
	}
}

func TestBrokerCannotConfirmEndOfGrantByOmittingHostAddedBeforeApproval(t *testing.T) {
	s := newScriptedScenario(t)
	shown := shownGrant{enrolments: []statement.Proof{s.Enrolment("db2", "db", brokertest.Key(t))}, end: api.EarlyEnd{State: api.EndConfirmed}}
	s.reviseHosts("web", "db1")
	request := s.Deployment.SignRequest("alice", "db-admin", "", hour, brokertest.Key(t), func(r *statement.Request) {
		r.Hosts = nil
		r.Labels = map[string]string{"tier": "db"}
	})
	s.reviseHosts("db", "db1", "db2")
	d := broker.Dossier{Request: request, Decisions: []statement.Proof{s.Approve("bob", request, nil)}}
	end := must(shown.readBy(t, s.Deployment, d).ReadEnd(t.Context(), broker.Never))
	if end.IsSettled() || !slices.Contains(end.Disputed, "db2") {
		t.Errorf("%+v", end)
	}
}

func TestHostsReportStaysValidAfterHostLosesTheLabelOfTheGrant(t *testing.T) {
	s := newScriptedScenario(t)
	s.hostKeys["db2"] = brokertest.Key(t)
	s.Add(&event.HostEnrolled{Host: "db2", Proof: s.Enrolment("db2", "web", s.hostKeys["db2"])})
	s.reviseHosts("db", "db1", "db2")
	g := s.open("alice")
	s.reviseHosts("db", "db2")
	s.reviseHosts("web", "db2")
	s.reviseHosts("web", "db1", "db2")
	s.work("db2", g)
	if found := must(s.selection(t, Selection{}, s.serveAll(t, s.Events)).Grants()); found[0].SudoRuns != 1 {
		t.Errorf("the grant has %d sudo runs, want 1", found[0].SudoRuns)
	}
}
