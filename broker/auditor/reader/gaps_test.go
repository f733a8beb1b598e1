package reader

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func TestRevokedGrantStaysInAuditResultsUntilHostsReportItsEnd(t *testing.T) {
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
		h.passDays(1)
		g := h.open("alice", c.hosts...)
		h.Now += 60
		h.Add(&event.GrantRevoked{Grant: g.ID, Person: "dave", Why: broker.Reason{Text: "stolen"}})
		h.report("db2", 0, statement.Report{What: statement.GrantEnded, Grant: string(g.ID), Service: "pim-hostd"})
		c.q.Since = h.Now + c.after
		logs := h.serveAll(t, h.Events)
		h.Now = c.q.Since + 60 - hour // the auditor asks a minute into the period
		for _, noIndex := range []bool{false, true} {
			got, err := h.answer(t, Selection{Question: c.q, NoIndex: noIndex}, logs)
			if err != nil || len(got.Grants) != 0 || reasonsOf(got.Verdict) != c.want || (c.want != "" && got.Verdict.Reasons[0].Grant != g.ID) {
				t.Errorf("%s, no index %t: %v, %+v", name, noIndex, err, got)
			}
		}
	}
}

func TestAPeriodThatTheLogCannotCoverIsIncomplete(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.passDays(1)
	const uncovered = "period-not-covered"
	last := h.Now
	now := h.Now + hour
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

func TestMissingHostReportsAffectEveryQueryThatCoversThatHost(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.AdoptPolicy(h.SignPolicy(h.NextPolicy(func(doc *policy.Document) {
		doc.Breakglass = h.Custodians(hour)
		role := doc.Roles["db-admin"]
		doc.Roles["former"] = role
		role.Hosts = policy.Selector{Names: []statement.HostName{"db1"}}
		doc.Roles["db1-only"] = role
	}), "dave"))
	h.report("db2", 2, statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"})
	h.AdoptPolicy(h.SignPolicy(h.NextPolicy(func(doc *policy.Document) { delete(doc.Roles, "former") }), "dave"))

	const gap = "reports-missing db2"
	for q, want := range map[summary.Question]string{
		{}:                                  gap,
		{Person: "c1"}:                      gap,
		{Person: "alice"}:                   gap,
		{Role: "db-admin"}:                  gap,
		{Role: "former"}:                    gap,
		{Person: "alice", Host: "db2"}:      gap,
		{Person: "alice", Host: "db1"}:      "",
		{Person: "frank"}:                   "",
		{Role: "db1-only"}:                  "",
		{Person: "alice", Role: "db1-only"}: "",
	} {
		got, err := h.answer(t, Selection{Question: q}, h.serveAll(t, h.Events))
		if err != nil || reasonsOf(got.Verdict) != want {
			t.Errorf("%+v: got %q and error %v, want %q", q, reasonsOf(got.Verdict), err, want)
		}
	}
}

func TestAuditResultIsIncompleteForTimeBetweenBackupAndRestore(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.passDays(1)
	backup := h.Events[len(h.Events)-1].Head().At
	h.Now += hour
	restored := h.Now
	h.Add(&event.EpochBegun{Epoch: 1, Rules: event.Rules, Person: "dave"})
	h.passDays(1)

	for q, want := range map[summary.Question]string{
		{}:                                       "restored",
		{Person: "frank"}:                        "restored",
		{Host: "db1"}:                            "restored",
		{Since: backup + 1, Until: restored - 1}: "restored",
		{Until: backup}:                          "",
		{Since: restored + 1}:                    "",
	} {
		got, err := h.answer(t, Selection{Question: q}, h.serveAll(t, h.Events))
		if err != nil || reasonsOf(got.Verdict) != want {
			t.Errorf("%+v: got %q and error %v, want %q", q, reasonsOf(got.Verdict), err, want)
		}
	}
}

func TestGapsLeftByRestoresStayCorrectWhenTheAuditedPeriodChanges(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.passDays(1)
	restored := h.Now
	h.Add(&event.EpochBegun{Epoch: 1, Rules: event.Rules, Person: "dave"})
	h.passDays(1)

	s := h.selection(t, Selection{}, h.serveAll(t, h.Events))
	for _, step := range []struct {
		since statement.Time
		gaps  int
	}{{restored + 1, 0}, {restored - 1, 1}, {restored + 1, 0}} {
		s.Since = step.since
		if gaps, err := s.LogGaps(); err != nil || len(gaps) != step.gaps {
			t.Errorf("since %s: got the gaps %v and error %v, want %d", step.since, gaps, err, step.gaps)
		}
	}
}

// A restore logs the revisions that are newer than the backup again, and dates them after their delay.
func TestAuditGapIsNotShortenedByEventsThatTheRestoreItselfLogs(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.passDays(1)
	restore := statement.Restore{Backup: statement.BackupEnd{Events: uint64(len(h.Events))}}
	q := summary.Question{Since: h.Now + 60, Until: h.Now + 120}
	h.Now += hour
	h.Add(&event.RulesRaised{Rules: event.Rules, Person: "dave"})
	h.Now += hour
	h.Add(&event.EpochBegun{Epoch: 1, Rules: event.Rules, Person: "dave", Proof: brokertest.Unsigned(restore)})
	h.passDays(1)

	got, err := h.answer(t, Selection{Question: q}, h.serveAll(t, h.Events))
	if err != nil || reasonsOf(got.Verdict) != "restored" {
		t.Errorf("got %+v and error %v, want the restore's gap", got.Verdict, err)
	}
}

func TestAFilterByAccountDoesNotHideAnAlteredGrant(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.passDays(1)
	g := h.open("alice", "db1")
	h.Events[len(h.Events)-1].(*event.GrantOpened).Grant.Accounts = []statement.Account{"nobody"}
	h.end(g)

	keepNone := func([]*summary.Access) []*summary.Access { return nil }
	got, err := h.selection(t, Selection{}, h.serveAll(t, h.Events)).Answer(t.Context(), keepNone)
	if err != nil || got.Verdict.State != verdict.Failed {
		t.Errorf("got %+v and error %v, want a failed verdict", got.Verdict, err)
	}
}

func TestGapForMissingReportStartsEarlyEnoughIfReportsArriveOutOfOrder(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	h.passDays(1)
	q := summary.Question{Since: h.began, Until: h.Now + hour}
	h.Now += 2 * hour
	h.report("db1", 0, readinessReport(""))
	h.report("db1", 1, statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"})

	got, err := h.answer(t, Selection{Question: q}, h.serveAll(t, h.Events))
	if err != nil || reasonsOf(got.Verdict) != "reports-missing db1" {
		t.Fatalf("got %+v and error %v, want a gap on db1", got.Verdict, err)
	}
	if from := got.Verdict.Reasons[0].From; from >= q.Until {
		t.Errorf("the gap begins at %s, after the period that it makes incomplete", from)
	}
}

func TestUseOfUnloggedGrantIsExcusedOnlyIfARestoreCouldHaveLostIt(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	h.passDays(1)
	backup := h.Now
	h.Now += 2 * hour
	h.Add(&event.EpochBegun{Epoch: 1, Rules: event.Rules, Person: "dave"})
	lastUse := h.Now.Add(policy.MaxWindow)
	h.passDays(9)

	for name, c := range map[string]struct {
		used []statement.Time
		want bool
	}{
		"before the backup":        {[]statement.Time{backup - hour}, false},
		"in the lost time":         {[]statement.Time{backup + hour}, true},
		"after the restore":        {[]statement.Time{lastUse}, true},
		"after the longest window": {[]statement.Time{lastUse + hour}, false},
		"once too early":           {[]statement.Time{backup - hour, backup + hour}, false},
		"once too late":            {[]statement.Time{backup + hour, lastUse + hour}, false},
	} {
		s := h.selection(t, Selection{Question: summary.Question{Since: c.used[0]}}, h.serveAll(t, h.Events))
		if got, err := s.mayHaveLost(c.used); err != nil || got != c.want {
			t.Errorf("%s: got %t and error %v, want %t", name, got, err, c.want)
		}
	}
}
