package reader

import (
	"errors"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// retire logs dave's removal of db2. If tally is not nil, it is the host's signed confirmation that it has sent all its
// reports.
func (h *signedHistory) retire(tally *statement.Proof) {
	removal := statement.Removal{Head: h.Head(statement.KindRemoval, "dave"), Name: "db2", Identity: h.identityOf("db2"), Why: "retired"}
	h.moveToNow(&removal.Head)
	h.Add(&event.HostRemoved{Host: "db2", Person: "dave", Checks: broker.ProposerChecks{Tally: tally}, Proof: h.Sign(removal, "dave")})
}

func TestAuditPeriodIsCompleteIfRemovedHostSignedHowManyReportsItSent(t *testing.T) {
	for name, c := range map[string]struct {
		signer     statement.HostName
		age        statement.Seconds
		unsent     uint64
		hasBacklog bool
		isSilent   bool
		isVerified bool
	}{
		"it had sent everything":      {signer: "db2", age: 30, isVerified: true},
		"it had just been cut off":    {signer: "db2", age: 30, isSilent: true},
		"it was offline":              {signer: "db2", age: 600},
		"a broker swallowed a report": {signer: "db2", unsent: 1},
		"it had a backlog":            {signer: "db2", hasBacklog: true},
		"another host signed it":      {signer: "db1"},
	} {
		h := newSignedHistory(t, 1, 2)
		h.passDays(1)
		h.report("db2", 0, readinessReport(""))
		tally := hoststate.ReportCount{At: h.Now.Add(-c.age), Last: h.sequence["db2"] + c.unsent, Backlog: c.hasBacklog}
		h.retire(new(must(tally.Sign(h.hostKeys[c.signer]))))
		h.Events[len(h.Events)-1].(*event.HostRemoved).Checks.Silent = c.isSilent
		got := must(h.answer(t, Selection{Question: summary.Question{Since: h.began, Host: "db2"}}, h.serveAll(t, h.Events)))
		if (got.Verdict.State == verdict.Verified) != c.isVerified {
			t.Errorf("%s: %+v", name, got.Verdict)
		}
	}
}

func TestTheLastReportOfARemovedHostIsFoundAmongArchivedEvents(t *testing.T) {
	for unsent, want := range []string{"", "host-silent db2"} {
		h := newSignedHistory(t, 1, 2)
		h.passDays(1)
		h.report("db2", 0, readinessReport(""))
		h.Now += hour
		h.report("db1", 0, readinessReport(""))
		firstKept := uint64(len(h.Events) - 1)

		since := h.Now
		h.Now += hour
		tally := hoststate.ReportCount{At: h.Now, Last: h.sequence["db2"] + uint64(unsent)}
		h.retire(new(must(tally.Sign(h.hostKeys["db2"]))))
		h.passDays(3, "db2")

		// These logs can still read their dropped events, as they can when the archive is available.
		logs := h.serveAll(t, h.Events)
		for i := range logs {
			logs[i].dropped.Size = firstKept
		}
		got := must(h.answer(t, Selection{Question: summary.Question{Since: since, Host: "db2"}, NoIndex: true}, logs))
		if reasonsOf(got.Verdict) != want {
			t.Errorf("with %d unsent reports, the verdict is %+v; want the reasons %q", unsent, got.Verdict, want)
		}
	}
}

// A reason about the whole log would also count against users who never had access to the removed host.
func TestUnavailableArchiveForRemovedHostDoesNotMakeWholeLogIncomplete(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.passDays(1)
	for range 3 * logtree.Width {
		h.report("db1", 0, readinessReport(""))
	}
	h.Now += hour

	triedArchive := false
	errArchive := ErrNeedsArchive
	log := h.serve(t, brokerNames[0], h.Events)
	read := log.Source
	log.dropped.Size = 2 * logtree.Width
	log.Source = func(path string) ([]byte, error) {
		if path == tiles.BundlePath(0, logtree.Width) {
			triedArchive = true
			return nil, broker.Refusef(broker.Invalid, "", "%w", errArchive)
		}
		return read(path)
	}
	s := h.selection(t, Selection{Question: summary.Question{Since: h.Now}, NoIndex: true}, []Log{log})
	known := len(s.logs.reasons)

	removed := &machine{name: "db2"}
	removed.Until = h.Now
	scan := machineScan{all: []*machine{removed}, earliest: h.Now}
	if err := s.readReports(scan); err != nil || !triedArchive {
		t.Fatalf("tried the archive: %t; error: %v", triedArchive, err)
	}
	if added := s.logs.reasons[known:]; len(added) > 0 {
		t.Errorf("reasons about the whole log: %+v", added)
	}

	errArchive = errors.Join(ErrNeedsArchive, ErrFailed)
	if err := s.readReports(scan); err != nil || len(s.logs.reasons) == known {
		t.Errorf("a damaged archive must be a reason; got %+v and the error %v", s.logs.reasons, err)
	}
}

func TestLastReportOfRemovedHostIsFoundEvenIfAnotherHasWrongDate(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.passDays(1)
	h.report("db2", 0, readinessReport(""))
	misdated := h.signReport("db2", 0, readinessReport(""))
	now := h.Now
	h.Now = now.Add(365 * statement.Day)
	h.Add(&event.HostReported{Host: "db2", Proof: misdated})
	h.Now = now // as after a restore
	h.passDays(1)
	tally := hoststate.ReportCount{At: h.Now, Last: h.sequence["db2"]}
	h.retire(new(must(tally.Sign(h.hostKeys["db2"]))))
	got := must(h.answer(t, Selection{Question: summary.Question{Since: h.began, Host: "db2"}}, h.serveAll(t, h.Events)))
	if got.Verdict.State != verdict.Verified {
		t.Errorf("%+v", got.Verdict)
	}
}

// replaceOperator returns a revision in which carol replaces dave as operator. If hasPins is set, it pins the hosts
// that dave enrolled, except db2.
func (s *scenario) replaceOperator(hasPins bool) statement.Proof {
	var pins []policy.Pin
	for host := range s.decided.state.HostList().All() {
		if host.Pool == "" && host.Name != "db2" {
			pins = append(pins, policy.PinOf(host.Enrolment))
		}
	}
	slices.Sort(pins)
	return s.SignPolicy(s.NextPolicy(func(doc *policy.Document) {
		doc.Operators = []statement.Person{"carol"}
		if hasPins {
			doc.Pins = map[statement.Key][]policy.Pin{publicOf(s.Keys["dave"]): pins}
		}
	}), "dave")
}

func TestHistoryOfRemovedHostStaysVerifiedAfterItsOperatorLeaves(t *testing.T) {
	for _, hasPins := range []bool{true, false} {
		s := newScenario(t, 1)
		s.accept(s.Sign(statement.Removal{Head: s.head(statement.KindRemoval, "dave"), Name: "db2",
			Identity: s.identityOf("db2"), Why: "retired"}, "dave"))
		s.listed = s.hosts[:2]
		s.Now = s.Now.Add(31 * statement.Day) // brokers list a removal for 30 days
		s.reportFromAllHosts()
		revision := s.replaceOperator(hasPins)
		s.accept(revision)
		s.AdoptPolicy(revision)

		a := newAuditor(t, s)
		a.serveFrom(s.newLie(), 0, 1, 2)
		for _, entry := range []entryPoint{grantsEntry, reportEntry, evidenceEntry} {
			got, err := a.read(entry, Selection{Question: summary.Question{Since: s.began, Until: s.ended}})
			if err != nil || got.verdict.State != verdict.Verified {
				t.Errorf("%s, with pins %v: %v, %s", entry.name, hasPins, err, reasonsOf(got.verdict))
			}
		}
	}
}

func TestThreat_FormerOperatorCannotBackdateHostEnrolment(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	late := h.Enrolment("db9", "db", brokertest.Key(t))
	adopt := func() *event.PolicyAdopted {
		revision := h.SignPolicy(h.NextPolicy(func(doc *policy.Document) { doc.Operators = []statement.Person{"carol"} }), "dave")
		h.AdoptPolicy(revision)
		return &event.PolicyAdopted{Revision: h.Chain.Ref().Revision, Proof: revision}
	}
	departure := adopt()
	repeated := *departure
	next := adopt()
	honest := slices.Clone(h.Events)
	for name, events := range map[string][]event.Event{
		"the departure is hidden":   {&event.HostEnrolled{Host: "db9", Proof: late}, next},
		"the departure is repeated": {departure, &event.HostEnrolled{Host: "db9", Proof: late}, &repeated},
	} {
		h.Events = slices.Clone(honest)
		for _, e := range events {
			h.Add(e)
		}
		members := newMembership(h.selection(t, Selection{}, h.serveAll(t, h.Events)))
		if err := members.readAll(); err != nil || members.loggedUnder[late.Hash()] != departure.Revision {
			t.Errorf("%s: it counts as logged under revision %d: %v", name, members.loggedUnder[late.Hash()], err)
		}
	}
}

func TestUnfinishedSessionIsListedOnlyUntilItsHostIsRemoved(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.report("db2", 0, statement.Report{What: statement.HostEntered, Session: "e-1", Service: "login", Account: "root",
		Items: []string{statement.ItemTTY + "tty1"}})
	h.Now += 600
	removed := h.Now
	h.retire(nil)
	h.passDays(1, "db2")

	h.wantAnswer(t, summary.Question{Since: removed - 60}, 1, "host-silent db2, running db2")
	h.wantAnswer(t, summary.Question{Since: removed + 1}, 0, "")
}
