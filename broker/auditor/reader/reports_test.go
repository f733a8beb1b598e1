package reader

import (
	"context"
	"maps"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// shownGrant is a fake broker that answers questions about one grant with whatever the test puts in its fields.
type shownGrant struct {
	enrolments, reports []statement.Proof
	end                 api.EarlyEnd
}

func (s *shownGrant) Hosts(context.Context) (shown api.Hosts, _ error) {
	for _, proof := range s.enrolments {
		shown.Hosts = append(shown.Hosts, api.HostView{Name: summary.Body[statement.Enrolment](proof).Host, Enrolment: proof})
	}
	return shown, nil
}

func (s *shownGrant) Activity(context.Context, broker.GrantID, uint64) (api.Activity, error) {
	return api.Activity{Reports: s.reports}, nil
}

func (s *shownGrant) EarlyEnd(context.Context, broker.GrantID) (*api.EarlyEnd, error) {
	return &s.end, nil
}

func (s *shownGrant) UnconfirmedEnds(context.Context) ([]api.EarlyEnd, error) { return nil, nil }

func (s *shownGrant) ActivityWithoutEnds(ctx context.Context, id broker.GrantID, after uint64) (api.Activity, error) {
	return s.Activity(ctx, id, after)
}

// reportsFor returns a reader that asks this fake broker. A search returns only the hosts that match its filter.
func (s *shownGrant) reportsFor(c *client.Client) *Reports {
	x := NewReports(c)
	x.brokers = s
	x.findHosts = func(ctx context.Context, filter api.HostFilter) (client.FoundHosts, error) {
		shown := must(s.Hosts(ctx))
		matches := filter.Matcher()
		verified, err := c.VerifyHosts(shown)
		maps.DeleteFunc(verified, func(name statement.HostName, h client.Host) bool { return !matches(name, nil, h.Token.Labels) })
		return client.FoundHosts{Hosts: verified, Shown: shown}, err
	}
	return x
}

// readBy returns a reader of the grant's reports, for a newly joined user who has no hosts cached.
func (s *shownGrant) readBy(t *testing.T, d *brokertest.Deployment, dossier broker.Dossier) *GrantReports {
	c := must(client.Join(client.Config{Dir: t.TempDir(), Warn: func(string, ...any) {}}, must(client.FormatChainFile(d.Chain.Proofs()))))
	t.Cleanup(c.Close)
	return s.reportsFor(c).Of(must(c.VerifyDossier(dossier)))
}

func TestForgedHostReportsAreRejectedWhenReadingAGrantsActivity(t *testing.T) {
	brokertest.CheckForgeries(t, brokertest.PartGrant, func(t *testing.T, told *brokertest.HostStory) bool {
		shown := shownGrant{enrolments: []statement.Proof{told.Enrolment}, reports: []statement.Proof{told.Report, told.Report}}
		got := shown.readBy(t, told.Deployment, told.Dossier).ReadActivity(t.Context())
		if got.Verdict.State == verdict.Verified || len(got.Reports) > 1 || len(got.Verdict.Reasons) != 2-len(got.Reports) {
			t.Errorf("%+v", got)
		}
		return len(got.Reports) > 0
	})
}

func TestForgedHostReportCannotConfirmEndOfGrant(t *testing.T) {
	brokertest.CheckForgeries(t, brokertest.PartGrant, func(t *testing.T, told *brokertest.HostStory) bool {
		shown := shownGrant{enrolments: []statement.Proof{told.Enrolment}, reports: []statement.Proof{told.End},
			end: api.EarlyEnd{State: api.EndConfirmed, Hosts: 1, Confirmed: 1}}
		end := must(shown.readBy(t, told.Deployment, told.Dossier).ReadEnd(t.Context(), broker.Never))
		if end.IsSettled() != (end.Verdict.State == verdict.Verified) {
			t.Errorf("%+v", end)
		}
		return end.Confirmed > 0 || end.IsSettled()
	})
}

func TestGrantEndNeedsConfirmationFromEveryHostThatGrantCovered(t *testing.T) {
	h := newSignedHistory(t, 1, 0)
	enrolments := map[statement.HostName]statement.Proof{}
	for _, name := range []statement.HostName{"db1", "db2"} {
		h.hostKeys[name] = brokertest.Key(t)
		enrolments[name] = h.Enrolment(name, "db", h.hostKeys[name])
	}
	for name, c := range map[string]struct {
		byLabel, hasLeft bool
		endedAt          statement.Time
		want             api.EndState
		isDisputed       bool
	}{
		"a named host":                        {want: api.EndUnconfirmed, isDisputed: true},
		"a host that has reported and left":   {hasLeft: true, want: api.EndUnconfirmed},
		"a host with the labels":              {byLabel: true, endedAt: broker.Never, want: api.EndUnconfirmed, isDisputed: true},
		"not one that enrolled after the end": {byLabel: true, endedAt: 1, want: api.EndConfirmed},
	} {
		t.Run(name, func(t *testing.T) {
			request := h.Deployment.SignRequest("alice", "db-admin", "", hour, brokertest.Key(t), func(r *statement.Request) {
				r.Hosts = []statement.HostName{"db1", "db2"}
				if c.byLabel {
					r.Hosts = nil
					r.Labels = map[string]string{"tier": "db"}
				}
			})
			d := broker.Dossier{Request: request, Decisions: []statement.Proof{h.Approve("bob", request, nil)}}
			ended := func(host statement.HostName) statement.Proof {
				r := statement.Report{Head: h.Head(statement.KindReport, ""), Sequence: 1, What: statement.GrantEnded,
					Grant: string(d.Stem().Grant()), Service: "pim-hostd", At: brokertest.Now()}
				r.Host = host
				return must(statement.Sign(r, h.hostKeys[host]))
			}
			shown := shownGrant{enrolments: []statement.Proof{enrolments["db1"], enrolments["db2"]}, reports: []statement.Proof{ended("db1")},
				end: api.EarlyEnd{State: api.EndConfirmed}}
			if c.hasLeft {
				shown.reports = append(shown.reports, ended("db2"))
				shown.enrolments = shown.enrolments[:1]
			}
			end := must(shown.readBy(t, h.Deployment, d).ReadEnd(t.Context(), c.endedAt))
			if end.State != c.want || end.Confirmed != 1 || end.Verdict.State == verdict.Verified ||
				slices.Contains(end.Disputed, "db2") != c.isDisputed {
				t.Errorf("%+v", end)
			}
			if saysRemoved := end.Verdict.Reasons[0].Next == verdict.NextForRemovedHost; saysRemoved != c.hasLeft {
				t.Errorf("wrong advice: %v", end.Verdict)
			}
		})
	}
}

func TestHostThatRejoinsItsPoolCanStillConfirmEndOfGrant(t *testing.T) {
	brokertest.CheckForgeries(t, brokertest.PartToken-1, func(t *testing.T, told *brokertest.HostStory) bool {
		shown := shownGrant{end: api.EarlyEnd{State: api.EndUnconfirmed}}
		reports := shown.readBy(t, told.Deployment, told.Dossier)
		before := must(reports.ReadEnd(t.Context(), broker.Never))
		shown = shownGrant{[]statement.Proof{told.Enrolment}, []statement.Proof{told.End}, api.EarlyEnd{State: api.EndConfirmed}}
		return !before.IsSettled() && must(reports.ReadEnd(t.Context(), broker.Never)).IsSettled()
	})
}

func TestReadingAGrantsReportsLoadsOnlyTheHostsOfThatGrant(t *testing.T) {
	d := brokertest.New(t, nil)
	shown := shownGrant{enrolments: []statement.Proof{d.Enrolment("db1", "db", brokertest.Key(t)), d.Enrolment("db2", "db", brokertest.Key(t))}}
	reports := shown.readBy(t, d, d.Dossier("alice", "db-admin", "db1", hour, brokertest.Key(t), "bob"))
	must(reports.ReadEnd(t.Context(), broker.Never))
	if fetched := slices.Collect(maps.Keys(reports.hosts)); !slices.Equal(fetched, []statement.HostName{"db1"}) {
		t.Errorf("fetched %v", fetched)
	}
}
