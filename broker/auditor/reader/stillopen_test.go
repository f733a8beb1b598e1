package reader

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func TestActiveGrantIsVerifiedOnlyUpToWhenHostLastSignedItsReportCount(t *testing.T) {
	for name, c := range map[string]struct {
		signer     statement.HostName // none: no tally
		age        statement.Time
		withheld   uint64
		isRevoked  bool
		isVerified bool
	}{
		"the host has sent everything":     {signer: "db1", age: 30, isVerified: true},
		"the host has gone silent":         {signer: "db1", age: 300},
		"its clock is far ahead":           {signer: "db1", age: -600},
		"a broker withholds a report":      {signer: "db1", withheld: 1},
		"a broker withholds the tally":     {},
		"another host signed the tally":    {signer: "db2"},
		"the host has missed a revocation": {signer: "db1", isRevoked: true},
	} {
		h := newSignedHistory(t, 1, 2)
		h.passDays(1)
		g := h.open("alice", "db1")
		if c.isRevoked {
			(&scenario{signedHistory: h}).logEnd("dave", statement.Revoke, g)
		}
		now := h.Now + 600
		h.Now = now - hour // the auditor asks an hour after h.Now
		tally := hoststate.ReportCount{At: now - c.age, Last: h.sequence["db1"] + c.withheld}
		var state hoststate.State
		if c.signer != "" {
			state.Tally = new(must(tally.Sign(h.hostKeys[c.signer])))
		}
		for _, q := range []summary.Question{{}, {ID: string(g.ID)}, {Role: g.Role}, {Person: "alice"}, {Until: now - 500}} {
			s := h.selection(t, Selection{Question: q}, h.serveAll(t, h.Events))
			s.statuses.of = map[statement.HostName]api.HostStateView{"db1": {Host: "db1", State: state}}
			got := must(s.Answer(t.Context(), nil)).Grants[0].Verdict
			if got.State != verdict.Incomplete || reasonsOf(got) != "running db1" {
				t.Fatalf("%s, %+v: %+v", name, q, got)
			}
			upTo := got.Reasons[0].VerifiedUpTo
			if (upTo != 0) != c.isVerified || upTo > tally.At || (q.Until != 0 && upTo > q.Until) {
				t.Errorf("%s, %+v: verified up to %s, with a tally from %s", name, q, upTo, tally.At)
			}
			recordings := must(s.Recordings(t.Context()))
			recordings.brokers = nil // these logs have no stores to ask
			var played verdict.Verdict
			_, rest, err := recordings.Each(t.Context(), must(recordings.Accesses()), func(a *accesscheck.Access) error {
				played = a.Verdict()
				return nil
			})
			if reasons := slices.Concat(played.Reasons, rest.Reasons); err != nil || !slices.Contains(reasons, got.Reasons[0]) {
				t.Errorf("%s, %+v: playback disagrees with the list of grants: %+v, %v", name, q, reasons, err)
			}
		}
	}
}

func TestNumberOfMissingReportsIsShownAsUnknownAfterPowerLoss(t *testing.T) {
	for skipped, want := range map[uint64]string{2: "lacks 2 of the reports", statement.UnknownReports: "an unknown number"} {
		for _, hasGrant := range []bool{false, true} {
			h := newSignedHistory(t, 1, 1)
			h.passDays(1)
			if hasGrant {
				h.open("alice", "db1")
			}
			h.report("db1", skipped, readinessReport(""))
			got := must(h.answer(t, Selection{}, h.serveAll(t, h.Events))).Verdict
			if text := got.Reasons[0].Text; !strings.Contains(text, want) {
				t.Errorf("%d skipped: %s", skipped, text)
			}
		}
	}
}

func TestActiveGrantsOnIdleHostsAreShownAsVerifiedSoFar(t *testing.T) {
	h := newSignedHistory(t, 1, 3*fewHosts)
	h.passDays(1)
	h.Now += 20 * hour
	first := h.open("alice")
	h.report("db2", 0, readinessReport(""))
	extension := h.openAfter(first, "alice")
	now := h.Now + 600
	h.Now = now - hour
	statuses := map[statement.HostName]api.HostStateView{}
	for _, host := range h.hosts {
		tally := hoststate.ReportCount{At: now - statement.Time(2*hoststate.ReportCountEvery.Seconds()), Last: h.sequence[host]}
		statuses[host] = api.HostStateView{Host: host, State: hoststate.State{Tally: new(must(tally.Sign(h.hostKeys[host])))}}
	}
	for _, q := range []summary.Question{{}, {ID: string(first.ID)}, {ID: string(extension.ID)}, {Host: "db3"}} {
		s := h.selection(t, Selection{Question: q}, h.serveAll(t, h.Events))
		s.statuses.of = statuses
		reasons := must(s.Answer(t.Context(), nil)).Verdict.Reasons
		if len(reasons) == 0 || slices.ContainsFunc(reasons, func(r verdict.Reason) bool { return r.VerifiedUpTo == 0 }) {
			t.Errorf("%+v: %+v", q, reasons)
		}
	}
}
