package reader

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

func TestARevokedGrantCountsUntilItsHostsReportItsEnd(t *testing.T) {
	for name, c := range map[string]struct {
		q     summary.Question
		hosts []statement.HostName // none: by label
		after statement.Time       // when the period begins
		want  string
	}{
		"the silent host":            {summary.Question{Host: "db1"}, []statement.HostName{"db1", "db2"}, 120, "running db1"},
		"the silent host, by label":  {summary.Question{Host: "db1"}, nil, 120, "running db1"},
		"every host":                 {summary.Question{}, nil, 120, "running db1"},
		"its user":                   {summary.Question{Person: "alice"}, nil, 120, "running db1"},
		"another user":               {summary.Question{Person: "erin"}, nil, 120, ""},
		"the host that has reported": {summary.Question{Host: "db2"}, nil, 120, ""},
		"every host has reported":    {summary.Question{}, []statement.HostName{"db2"}, 120, ""},
		"after its window":           {summary.Question{Host: "db1"}, nil, hour, ""},
	} {
		h := newSignedHistory(t, 1, 2)
		h.pass(1)
		g := h.open("alice", c.hosts...)
		h.Now += 60
		h.Add(&event.GrantRevoked{Grant: g.ID, Person: "dave", Why: broker.Reason{Text: "stolen"}})
		h.report("db2", 0, statement.Report{What: statement.GrantEnded, Grant: string(g.ID), Service: "pim-hostd"})
		c.q.Since = h.Now + c.after
		logs := h.serveAll(t, h.Events)
		h.Now = c.q.Since + 60 - hour // the auditor asks a minute into the period
		for _, noIndex := range []bool{false, true} {
			got, err := h.answer(t, Selection{Question: c.q, NoIndex: noIndex}, logs)
			if err != nil || len(got.Grants) != 0 || reasonsOf(got.Verdict) != c.want || c.want != "" && got.Verdict.Reasons[0].Grant != g.ID {
				t.Errorf("%s, no index %t: %v, %+v", name, noIndex, err, got)
			}
		}
	}
}

func TestAPeriodThatTheLogCannotCoverIsIncomplete(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.pass(1)
	const uncovered = "period-not-covered"
	last, now := h.Now, h.Now+hour
	for name, c := range map[string]struct {
		q            summary.Question
		live, copied string
	}{
		"in the future":               {summary.Question{Since: now + 1}, uncovered, uncovered},
		"in the future, for one user": {summary.Question{Since: now + 1, Person: "alice"}, uncovered, uncovered},
		"after the last event":        {summary.Question{Since: last + 1}, "", uncovered},
		"ends after the last event":   {summary.Question{Since: h.began, Until: now - 1}, "", uncovered},
		"ends with the last event":    {summary.Question{Since: h.began, Until: last}, "", ""},
		"has no end":                  {summary.Question{Since: h.began}, "", ""},
		"is not over":                 {summary.Question{Since: h.began, Until: now + hour}, "", ""},
	} {
		logs := h.serveAll(t, h.Events)
		if got, err := h.answer(t, Selection{Question: c.q}, logs); err != nil || reasonsOf(got.Verdict) != c.live {
			t.Errorf("%s: %v, %+v", name, err, got.Verdict)
		}
		logs[0].index = nil
		if got, err := h.answer(t, Selection{Question: c.q}, logs[:1]); err != nil || reasonsOf(got.Verdict) != c.copied {
			t.Errorf("%s, in a copy: %v, %+v", name, err, got.Verdict)
		}
	}
}
