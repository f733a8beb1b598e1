package reader

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// removeHost has an operator remove a host, and lets a few seconds pass.
func (h *signedHistory) removeHost(host statement.HostName) {
	removal := statement.Removal{Head: h.Head(statement.KindRemoval, "dave"), Name: host, Identity: h.identityOf(host), Why: "reinstalled"}
	h.moveToNow(&removal.Head)
	h.Add(&event.HostRemoved{Host: host, Person: "dave", Proof: h.Sign(removal, "dave")})
	h.Now += 5
}

// reinstallHost removes a host, and enrols a new machine under the same name.
func (h *signedHistory) reinstallHost(host statement.HostName) {
	h.removeHost(host)
	h.hostKeys[host] = brokertest.Key(h.T)
	h.sequence[host] = 0
	token := h.HostTokenBy("dave", h.Keys["dave"], host, map[string]string{"tier": "db"}, func(token *statement.HostToken) {
		h.moveToNow(&token.Head)
		token.Expires = token.NotAfter
	})
	enrolment, signers := h.DraftEnrolment(token, host, h.hostKeys[host])
	h.moveToNow(&enrolment.Head)
	h.Add(&event.HostEnrolled{Host: host, Proof: must(statement.Sign(enrolment, signers...))})
	h.report(host, 0, readinessReport(""))
}

func TestRemovedHostNeedNotReportGrantsThatStartAfterRemoval(t *testing.T) {
	for name, c := range map[string]struct {
		happen func(h *signedHistory)
		want   string
	}{
		"a grant by name follows a reinstall": {func(h *signedHistory) {
			h.reinstallHost("db1")
			h.end(h.open("alice", "db1"))
		}, ""},
		"a grant by label follows a reinstall": {func(h *signedHistory) {
			h.reinstallHost("db1")
			h.end(h.open("alice"))
		}, ""},
		"a grant by label follows a removal": {func(h *signedHistory) {
			h.removeHost("db1")
			h.end(h.open("alice"), "db1")
		}, ""},
		"the grant was open at the removal": {func(h *signedHistory) {
			g := h.open("alice")
			h.removeHost("db1")
			h.end(g, "db1")
		}, "reports-missing db1"},
		"the machine used the grant all the same": {func(h *signedHistory) {
			h.removeHost("db1")
			g := h.open("alice")
			h.work("db1", g)
			h.end(g, "db1")
		}, "reports-missing db1"},
	} {
		h := newSignedHistory(t, 1, 2)
		h.passDays(1)
		c.happen(h)
		got, err := h.answer(t, Selection{Question: summary.Question{Since: h.began, Person: "alice"}}, h.serveAll(t, h.Events))
		if err != nil || len(got.Grants) != 1 || reasonsOf(got.Grants[0].Verdict) != c.want {
			t.Errorf("%s: %v, %+v", name, err, got.Verdict)
		}
	}
}

func TestRemovedHostLeavesAuditGapOnlyUntilItsRemoval(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	h.passDays(1)
	lastReport := h.Now
	h.Now += hour
	h.reinstallHost("db1")
	h.passDays(3)
	got, err := h.answer(t, Selection{Question: summary.Question{Since: h.began}}, h.serveAll(t, h.Events))
	if err != nil || reasonsOf(got.Verdict) != "host-silent db1" {
		t.Fatalf("%v, %+v", err, got.Verdict)
	}
	if gap := got.Verdict.Reasons[0]; gap.From != lastReport || gap.Until != lastReport+hour {
		t.Errorf("%+v", gap)
	}
}

// A new machine numbers its sessions from 1 again.
func TestReinstalledHostMayReuseSessionIDs(t *testing.T) {
	for _, pause := range []statement.Time{0, 100, 150, hour} {
		h := newSignedHistory(t, 1, 1)
		logIn := func() {
			session := statement.Report{What: statement.HostEntered, Session: "e-1", Service: "login", Account: "root",
				Items: []string{statement.ItemTTY + "tty1"}}
			h.report("db1", 0, session)
			session.What = statement.HostLeft
			session.Items = nil
			h.report("db1", 0, session)
		}
		logIn()
		h.reinstallHost("db1")
		h.Now += pause
		logIn()
		h.passDays(1)
		got, err := h.answer(t, Selection{Question: summary.Question{Since: h.began}}, h.serveAll(t, h.Events))
		if err != nil || len(got.Grants) != 2 || reasonsOf(got.Verdict) != "host-silent db1" {
			t.Errorf("after %d seconds: %d sessions, %v, %+v", pause, len(got.Grants), err, got.Verdict)
		}
	}
}

func TestGrantIsListedForHostRemovedLaterInTheSameSecond(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.passDays(1)
	before := h.open("alice")
	h.removeHost("db1")
	after := h.open("alice")
	h.end(before, "db1")
	h.end(after, "db1")

	got, err := h.answer(t, Selection{Question: summary.Question{Since: h.began, Host: "db1"}}, h.serveAll(t, h.Events))
	if err != nil || len(got.Grants) != 1 || got.Grants[0].From != before.From {
		t.Errorf("want only the grant that began before the removal, got %+v, %v", got.Grants, err)
	}
}
