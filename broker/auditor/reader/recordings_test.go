package reader

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// keepRecordings adopts a revision that keeps recordings for the given number of days.
func (h *signedHistory) keepRecordings(days statement.Seconds) {
	signed := h.SignPolicy(h.NextPolicy(func(doc *policy.Document) {
		recipient := policy.Recipient(must(signtest.NewAgeIdentity()).Recipient().String())
		doc.V = 5
		doc.Recordings = &policy.Recordings{Recipients: []policy.Recipient{recipient}, Keep: days * statement.Day}
	}), "dave")
	h.AdoptPolicy(signed)
	h.Add(&event.PolicyAdopted{Revision: h.Chain.Ref().Revision, Proof: signed})
}

// recordSudo logs a recorded sudo run as hosts up to 0.3.0 report it: only the command's report names the grant that
// allowed sudo. It returns the grants of the login and of sudo.
func (h *signedHistory) recordSudo() (login, sudo broker.Grant) {
	login = h.open("erin", "db1")
	sudo = h.open("erin", "db1")
	report := func(g broker.Grant, r statement.Report) {
		r.Grant = string(g.ID)
		r.Session = "s-2"
		r.Service = "sudo"
		r.Account = "root"
		h.report("db1", 0, r)
	}
	report(login, statement.Report{What: statement.SessionOpened})
	report(sudo, statement.Report{What: statement.CommandRan, Command: "/bin/bash"})
	report(login, statement.Report{What: statement.SessionRecorded,
		Anchor: &statement.Anchor{ID: statement.RecordingID(strings.Repeat("a", 26)), Pieces: 1, Newest: login.Request, Last: true}})
	h.end(login)
	h.end(sudo)
	return login, sudo
}

// eachRecording calls take for the recordings that the log names. No broker has their chunks.
func (h *signedHistory) eachRecording(t *testing.T, q summary.Question, take func(*accesscheck.Access, *accesscheck.Recording)) {
	all := must(h.selection(t, Selection{Question: q}, h.serveAll(t, h.Events)).Recordings(t.Context()))
	all.brokers = nil
	if _, _, err := all.Each(t.Context(), must(all.Accesses()), func(a *accesscheck.Access) error {
		for _, rec := range a.Recordings {
			take(a, rec)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

func TestSudoRecordingIsListedOnceEvenIfItInvolvesTwoGrants(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	h.keepRecordings(30)
	login, sudo := h.recordSudo()
	for q, want := range map[summary.Question]broker.GrantID{{Since: h.began}: sudo.ID, {ID: string(sudo.ID)}: sudo.ID, {ID: string(login.ID)}: login.ID} {
		var got []string
		h.eachRecording(t, q, func(a *accesscheck.Access, _ *accesscheck.Recording) { got = append(got, a.ID) })
		if !slices.Equal(got, []string{string(want)}) {
			t.Errorf("%+v: shown under %v, want %s", q, got, want)
		}
	}
}

func TestShorterRetentionAppliesSevenDaysAfterItIsLogged(t *testing.T) {
	for days, want := range map[int]accesscheck.Kind{6: accesscheck.Missing, 7: accesscheck.Expired} {
		h := newSignedHistory(t, 1, 1)
		h.keepRecordings(30)
		_, sudo := h.recordSudo()
		h.keepRecordings(1)
		h.passDays(days)
		var got []accesscheck.Kind
		h.eachRecording(t, summary.Question{ID: string(sudo.ID)}, func(a *accesscheck.Access, rec *accesscheck.Recording) {
			must(a.Read(rec, nil, nil, func(step accesscheck.Step) error { got = append(got, step.Remark.Kind); return nil }))
		})
		if !slices.Equal(got, []accesscheck.Kind{want}) {
			t.Errorf("after %d days: %v", days, got)
		}
	}
}
