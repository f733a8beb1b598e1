package reader

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// reasonsOf lists the code of each reason in a verdict, with its host or broker.
func reasonsOf(v verdict.Verdict) string {
	var all []string
	for _, r := range v.Reasons {
		all = append(all, strings.TrimSpace(fmt.Sprint(r.Code, " ", r.Host, r.Broker)))
	}
	return strings.Join(all, ", ")
}

func TestAuditQueryVerdictListsMissingHostReports(t *testing.T) {
	for name, c := range map[string]struct {
		happen func(h *signedHistory, q *summary.Question)
		want   string
	}{
		"nothing goes wrong": {func(h *signedHistory, _ *summary.Question) { h.end(h.open("erin")); h.passDays(3) }, ""},
		"a grant is still open": {func(h *signedHistory, _ *summary.Question) {
			h.work("db1", h.open("erin", "db1"))
			h.Now -= hour
		}, "running db1"},
		"a named host never reports the end": {func(h *signedHistory, _ *summary.Question) {
			h.end(h.open("erin", "db1", "db2"), "db2")
		}, "reports-missing db2"},
		"a host that a label selects never reports": {func(h *signedHistory, _ *summary.Question) {
			h.end(h.open("erin"), "db2")
		}, "reports-missing db2"},
		"only another host is silent": {func(h *signedHistory, q *summary.Question) {
			h.end(h.open("erin"), "db2")
			q.Host = "db1"
		}, ""},
		"reports are lost during a grant": {func(h *signedHistory, _ *summary.Question) {
			g := h.open("erin", "db2")
			h.report("db2", 2, statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"})
			h.end(g)
		}, "reports-missing db2"},
		"reports are lost outside any grant": {func(h *signedHistory, _ *summary.Question) {
			h.report("db2", 2, statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"})
		}, "reports-missing db2"},
		"the loss shows only after the period": {func(h *signedHistory, q *summary.Question) {
			q.Until = h.Now + hour
			h.Now = h.Now + 2*hour
			h.report("db2", 2, statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"})
			h.passDays(3)
		}, "reports-missing db2"},
		"reports are lost after the period": {func(h *signedHistory, q *summary.Question) {
			q.Until = h.Now + hour
			h.passDays(1)
			h.report("db2", 2, statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"})
		}, ""},
		"a sudo run is recorded under its login's grant, until after its own has ended": {func(h *signedHistory, q *summary.Question) {
			login := h.open("erin", "db2")
			sudo := h.open("erin", "db2")
			id := statement.RecordingID(strings.Repeat("a", 26))
			report := func(g broker.Grant, r statement.Report) {
				r.Grant = string(g.ID)
				r.Session = "s-2"
				r.Service = "sudo"
				r.Account = "root"
				h.report("db2", 0, r)
			}
			report(login, statement.Report{What: statement.SessionOpened})
			report(sudo, statement.Report{What: statement.CommandRan, Command: "/bin/bash"})
			report(login, statement.Report{What: statement.SessionRecorded, Anchor: &statement.Anchor{ID: id, Pieces: 1, Newest: login.Request}})
			h.end(sudo)
			report(login, statement.Report{What: statement.SessionRecorded, Anchor: &statement.Anchor{ID: id, Pieces: 2, Newest: sudo.Request, Last: true}})
			h.end(login)
			q.ID = string(sudo.ID)
		}, ""},
		"the command of a last sudo run is never reported": {func(h *signedHistory, q *summary.Question) {
			g := h.open("erin", "db2")
			h.Now = g.Until - 5
			h.report("db2", 0, statement.Report{What: statement.SessionOpened, Grant: string(g.ID), Session: "s-2", Service: "sudo", Account: "root"})
			h.end(g)
			h.passDays(3)
			q.ID = string(g.ID)
		}, ""},
		"the loss shows only after a backlog": {func(h *signedHistory, q *summary.Question) {
			h.report("db2", 0, statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"})
			q.Until = h.Now + hour
			h.Now = h.Now + 2*hour
			event.Stamp(h.Events[len(h.Events)-1], uint64(len(h.Events)-1), h.Now)
			h.report("db2", 2, statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"})
		}, "reports-missing db2"},
		"a host is removed before it has closed the period": {func(h *signedHistory, q *summary.Question) {
			q.Until = h.Now + hour
			h.Now = h.Now + 2*hour
			h.Add(&event.HostRemoved{Host: "db2", Person: "dave", Proof: brokertest.Unsigned(statement.Removal{})})
			h.passDays(3, "db2")
		}, "host-silent db2"},
		"a host is silent for days": {func(h *signedHistory, _ *summary.Question) { h.passDays(3, "db2") }, "host-silent db2"},
		"a host reports a grant that the log lacks": {func(h *signedHistory, _ *summary.Question) {
			before := len(h.Events)
			g := h.open("erin", "db2")
			h.Events = h.Events[:before]
			h.work("db2", g)
		}, "grant-missing db2"},
	} {
		for _, hosts := range []int{2, fewHosts + 2} {
			h := newSignedHistory(t, 1, hosts)
			h.passDays(1)
			g := h.open("alice", "db1")
			q := summary.Question{Since: h.began}
			h.work("db1", g)
			h.end(g)
			h.Now += hour
			c.happen(h, &q)
			logs := h.serveAll(t, h.Events)
			for _, noIndex := range []bool{false, true} {
				got, err := h.answer(t, Selection{Question: q, NoIndex: noIndex}, logs)
				if err != nil || reasonsOf(got.Verdict) != c.want || (got.Verdict.State == verdict.Verified) != (c.want == "") ||
					got.Verdict.State == verdict.Failed || got.Grants[0].Verdict.State != verdict.Verified {
					t.Errorf("%s, %d hosts, no index %t: %v, %+v", name, hosts, noIndex, err, got.Verdict)
				}
				for _, r := range got.Verdict.Reasons {
					if r.Host == "" || r.From == 0 || r.Next == "" {
						t.Errorf("%s: the reason lacks the host, the time or the next step: %#v", name, r)
					}
				}
			}
		}
	}
}

func TestAuditQueryListsBrokersThatDoNotConfirmResult(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.end(h.open("alice"))
	noIndex := func(summary.Lookup, uint64) ([]uint64, error) {
		return nil, broker.Refusef(broker.Unavailable, "", "not built yet")
	}
	for name, c := range map[string]struct {
		change func(logs []Log)
		want   string
	}{
		"one is behind": {func(logs []Log) { logs[0] = h.serve(t, "b1", h.Events[:3]) }, ""},
		"two are behind": {func(logs []Log) {
			logs[0] = h.serve(t, "b1", h.Events[:3])
			logs[1] = h.serve(t, "b2", h.Events[:3])
		}, "tail-unconfirmed b3, index-unconfirmed b3"},
		"one has no checkpoint": {func(logs []Log) { logs[1].Err = fs.ErrNotExist }, "broker-not-compared b2"},
		"one has no index":      {func(logs []Log) { logs[1].index = noIndex }, ""},
		"only one has an index": {func(logs []Log) {
			logs[1].index = noIndex
			logs[2].index = noIndex
		}, "index-unconfirmed b1"},
		"none has an index": {func(logs []Log) {
			logs[0].index = noIndex
			logs[1].index = noIndex
			logs[2].index = noIndex
		}, ""},
	} {
		logs := h.serveAll(t, h.Events)
		c.change(logs)
		got, err := h.answer(t, Selection{Question: summary.Question{Person: "alice"}}, logs)
		if err != nil || len(got.Grants) != 1 || reasonsOf(got.Verdict) != c.want || reasonsOf(got.Grants[0].Verdict) != c.want {
			t.Errorf("%s: %v, %+v", name, err, got)
		}
	}
}

func TestAuditQueryRejectsForgedSignedMessages(t *testing.T) {
	brokertest.CheckForgeries(t, brokertest.PartGrant, func(t *testing.T, told *brokertest.HostStory) bool {
		h := &signedHistory{Deployment: told.Deployment, Log: told.NewLog(brokertest.Now()), logKeys: map[string]ssh.Signer{"b1": told.LogKey}}
		g := must(broker.Prove(told.Chain, told.Dossier))
		h.Add(&event.HostEnrolled{Host: told.Host, Proof: told.Enrolment},
			&event.RequestFiled{Request: g.Stem.Request(), Person: "alice", Role: g.Role, Proof: told.Dossier.Request},
			&event.GrantOpened{By: g.Request, Grant: g}, &event.HostReported{Host: told.Host, Proof: told.Report})
		h.Now -= hour
		got, err := h.answer(t, Selection{Question: summary.Question{ID: string(g.ID)}}, []Log{h.serve(t, "b1", h.Events)})
		return err == nil && got.Verdict.State != verdict.Failed && got.Grants[0].SudoRuns == 1
	})
}

func TestAuditPeriodIsIncompleteWhileHostIsDisconnected(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.passDays(1)
	reported := h.Now - 10
	for until, want := range map[statement.Time]string{0: "host-silent db2", h.Now + 10: "host-silent db2", reported: ""} {
		s := h.selection(t, Selection{Question: summary.Question{Since: h.began, Until: until}}, h.serveAll(t, h.Events))
		s.statuses.of = map[statement.HostName]api.HostStateView{"db1": {}, "db2": {Silent: true}}
		x := must(s.newGatherer(t.Context()))
		if got, err := x.periodVerdict(must(x.gaps())); err != nil || reasonsOf(got) != want {
			t.Errorf("until %s: %v, %+v", until, err, got)
		}
	}
}
