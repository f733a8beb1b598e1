//go:build root

package ledger

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

const day = 24 * time.Hour

// agingHost is a ledger whose clocks only the test moves.
type agingHost struct {
	*testLedger
	t *testing.T
	m *hosttest.Machine
	d *brokertest.Deployment
}

func newAgingHost(t *testing.T) *agingHost {
	h := &agingHost{t: t, d: brokertest.New(t, nil)}
	h.m = hosttest.NewMachine(t, h.d)
	h.m.Clock.Stop()
	h.testLedger = openLedger(h.m)
	h.beat()
	return h
}

func (h *agingHost) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *agingHost) send(f watch.Frame) {
	h.t.Helper()
	h.must(h.NewStream(false, nil).Take(f))
}

// beat sends a heartbeat with the host's own time, even if that is wrong, and runs the loop.
func (h *agingHost) beat() {
	h.send(watch.Frame{Beat: h.clock.Now()})
	h.runLoop()
}

func (h *agingHost) pass(d time.Duration) {
	h.m.Clock.Pass(d)
	h.beat()
}

func (h *agingHost) restart() { h.testLedger = h.reopen() }

// request returns a request for ten minutes of db-admin. It is signed at the host's current time, and expires in an hour.
func (h *agingHost) request(p statement.Person, edit func(*statement.Request)) statement.Proof {
	now := h.clock.Now()
	return h.d.SignRequest(p, "db-admin", "db1", 600, h.d.Keys[p], func(r *statement.Request) {
		r.Created = now
		r.NotAfter = now + 3600
		r.Expires = now + 3600
		if edit != nil {
			edit(r)
		}
	})
}

// approve returns the grant proof of a request that bob approves at the host's current time.
func (h *agingHost) approve(request statement.Proof) broker.Dossier {
	now := h.clock.Now()
	return broker.Dossier{Request: request, Decisions: []statement.Proof{
		h.d.Approve("bob", request, func(d *statement.Decision) {
			d.Created = now
			d.NotAfter = now + 3600
		})}}
}

// show sends a grant proof to the ledger, and checks that the grant may open exactly if opens is true.
func (h *agingHost) show(d broker.Dossier, opens bool) broker.Dossier {
	h.t.Helper()
	h.send(watch.Frame{Dossier: &d})
	h.runLoop()
	h.wantOpens(d.Stem(), opens)
	return d
}

func (h *agingHost) grant(p statement.Person) broker.Dossier {
	h.t.Helper()
	return h.show(h.approve(h.request(p, nil)), true)
}

func (h *agingHost) end(d broker.Dossier, how broker.EndedHow) {
	h.t.Helper()
	h.send(watch.Frame{Ended: &watch.EndedFrame{Request: d.Request.Hash(), How: how, At: h.clock.Now(), Span: d.Span()}})
}

func (h *agingHost) revoke(d broker.Dossier) broker.Dossier {
	h.t.Helper()
	h.end(d, broker.EndedByRevoke)
	h.runLoop()
	h.wantOpens(d.Stem(), false)
	return d
}

// withdrawMany tells the ledger that n requests were withdrawn, none of which it has seen.
func (h *agingHost) withdrawMany(n int, span broker.RequestSpan) {
	for range n {
		h.send(watch.Frame{Ended: &watch.EndedFrame{Request: statement.HashOf([]byte(brokertest.Nonce())),
			How: broker.EndedByWithdraw, At: h.clock.Now(), Span: span}})
		h.runLoop()
	}
}

func (h *agingHost) wantEnds(least, most int) {
	h.t.Helper()
	if files, held := h.m.CountFiles(storage.TombstoneDir), len(h.tombstones); files != held || held < least ||
		held > most {
		h.t.Fatalf("%d tombstones on disk and %d in memory, want %d to %d", files, held, least, most)
	}
}

// setClockTo sets the wall clock, and leaves the boot clock alone.
func (h *agingHost) setClockTo(t statement.Time) { h.m.Clock.Set(t.Sub(h.clock.Now()).Std(), 0) }

// removeNewestTime deletes the file with the newest time that the host has seen, and reopens the ledger. The manual
// recommends this after all clocks were ahead.
func (h *agingHost) removeNewestTime() {
	h.must(os.Remove(h.agentDir.Path(storage.NewestTimeFile)))
	h.restart()
}

// A tombstone goes a day after the last window that its request can have. The broker then shows the old dossier again,
// with the host's clock inside the old window.
func TestEndedGrantCannotBeReplayedEvenAfterItsRecordIsPruned(t *testing.T) {
	for sentence, between := range map[string]func(*agingHost){
		"while the agent lives":                   func(*agingHost) {},
		"after a restart":                         (*agingHost).restart,
		"after root removed the newest time seen": (*agingHost).removeNewestTime,
		"with that, and a damaged file of forgotten ends": func(h *agingHost) {
			h.must(os.WriteFile(h.agentDir.Path(storage.ForgottenFile), []byte(`{"expi`), 0o600))
			h.removeNewestTime()
			h.restart()
		},
	} {
		t.Run(sentence, func(t *testing.T) {
			h := newAgingHost(t)
			then := h.clock.Now()
			revoked := h.revoke(h.grant("alice"))
			lapsed := h.grant("erin")
			withdrawn := h.approve(h.request("alice", nil))
			h.end(withdrawn, broker.EndedByWithdraw)
			h.pass(day)
			h.wantEnds(3, 3)
			h.pass(2 * time.Hour)
			h.wantEnds(0, 0)
			if n := h.m.CountFiles(storage.DossierDir) + len(h.dossiers); n != 0 {
				t.Errorf("%d dossiers stay", n)
			}
			now := h.clock.Now()
			h.setClockTo(then + 5)
			between(h)
			h.beat()
			for _, d := range []broker.Dossier{revoked, lapsed, withdrawn} {
				h.show(d, false)
			}
			h.setClockTo(now)
			h.grant("alice")
		})
	}
}

// An approval may come as late as the request expires, and a window may be asked for a later day.
func TestRecordOfAnEndedRequestIsKeptWhileItCouldStillBeReplayed(t *testing.T) {
	h := newAgingHost(t)
	late := h.request("alice", func(r *statement.Request) { r.Expires = r.Created.Add(7 * statement.Day) })
	scheduled := h.approve(h.request("erin", func(r *statement.Request) { r.At = r.Created.Add(60 * statement.Day) }))
	h.end(broker.Dossier{Request: late}, broker.EndedByWithdraw)
	// a broker that lies about the span cannot shorten what an honest one says later
	h.send(watch.Frame{Ended: &watch.EndedFrame{Request: scheduled.Request.Hash(), How: broker.EndedByRevoke, At: 1,
		Span: broker.RequestSpan{Person: "erin", Asked: 1, Until: 1}}})
	h.end(scheduled, broker.EndedByRevoke)
	h.pass(7 * day)
	h.show(h.approve(late), false)
	h.pass(53 * day)
	h.wantEnds(1, 1)
	h.show(scheduled, false)
}

func TestFloodOfWithdrawnRequestsDoesNotEvictOtherUsersRecords(t *testing.T) {
	h := newAgingHost(t)
	h.config.Limits.Tombstones = 16
	waiting := h.request("erin", nil)
	live := h.grant("erin")
	revoked := h.revoke(h.grant("erin"))
	ownLive := h.grant("alice")
	withdrawn := h.approve(h.request("alice", nil))
	h.end(withdrawn, broker.EndedByWithdraw)
	h.reporter.Flush()
	reports := h.m.CountFiles(storage.ReportDir)
	h.pass(time.Second)
	flood := broker.RequestSpan{Person: "alice", Asked: h.clock.Now(), Until: h.clock.Now().Add(300 * statement.Day)}
	h.withdrawMany(5, flood)
	if found := h.crowdedEnds(); len(found) != 0 {
		t.Errorf("a table that is less than half full: %v", found)
	}
	h.withdrawMany(2, flood)
	if found := fmt.Sprint(h.crowdedEnds()); !strings.Contains(found, "alice") {
		t.Errorf("a table that is more than half full: %s", found)
	}
	h.withdrawMany(100, flood)
	h.wantEnds(8, 16)
	h.reporter.Flush()
	if h.m.CountFiles(storage.ReportDir) != reports {
		t.Error("withdrawn requests take the room of reports")
	}
	if _, kept := h.tombstones[revoked.Request.Hash()]; !kept {
		t.Error("erin's tombstone made room")
	}
	h.restart()
	h.show(ownLive, true)
	h.show(withdrawn, false)
	h.show(h.approve(waiting), true)
	h.revoke(live)
	h.pass(time.Second)
	h.grant("alice")
}

// A broker invents ends with the latest times there are, for ever new people.
func TestThreat_FakeGrantEndsFromBrokerCauseNoPermanentLockout(t *testing.T) {
	h := newAgingHost(t)
	h.config.Limits.Tombstones = 4
	live := h.grant("alice")
	last, err := statement.ParseTime("2999-12-31T23:59:59Z")
	h.must(err)
	h.withdrawMany(10, broker.RequestSpan{Asked: last, Until: last})
	for n := range 10 {
		h.withdrawMany(1, broker.RequestSpan{Person: statement.Person(fmt.Sprint("p", n)), Asked: last, Until: last})
	}
	h.wantEnds(1, 4)
	h.revoke(live)
	h.pass(2 * time.Minute)
	h.restart()
	h.show(live, false)
	h.grant("alice")
	if strings.Contains(h.m.Log.String(), "damaged") {
		t.Error(h.m.Log)
	}
}

// 0.2.0 kept every tombstone, without a span, and broke its stream at 65 536. Brokers of 0.2.0 send no span either.
func TestHostPrunesYearsOfEndedGrantsLeftByAnOlderRelease(t *testing.T) {
	h := newAgingHost(t)
	live := h.grant("alice")
	revoked := h.approve(h.request("erin", nil))
	count := 1 << 16
	limit := DefaultLimits().Tombstones
	if !soak.On {
		count = 3000
		limit = 500
	}
	put := func(request statement.Hash, at statement.Time) {
		h.must(os.WriteFile(h.agentDir.Path(storage.TombstoneDir, request.String()+".json"),
			fmt.Appendf(nil, `{"how":"withdraw","at":%q}`, at), 0o600))
	}
	for n := range count {
		put(statement.HashOf(fmt.Append(nil, n)), h.clock.Now().Add(-800*statement.Day*statement.Seconds(n)/
			statement.Seconds(count)))
	}
	put(revoked.Request.Hash(), h.clock.Now())
	waiting := h.request("erin", nil)
	h.restart()
	h.config.Limits.Tombstones = limit
	h.send(watch.Frame{Ended: &watch.EndedFrame{Request: statement.HashOf([]byte("new")), How: broker.EndedByWithdraw,
		At: h.clock.Now()}})
	h.end(live, broker.EndedByRevoke)
	before := len(h.tombstones)
	h.Prune(nil)
	if before-len(h.tombstones) > forgetAtOnce {
		t.Errorf("one round forgets %d ends, and the next end waits for that", before-len(h.tombstones))
	}
	h.wantOpens(live.Stem(), false)
	h.runLoop()
	h.wantEnds(1, limit)
	h.show(revoked, false)
	h.show(h.approve(waiting), true)
	if found := h.crowdedEnds(); len(found) != 0 {
		t.Errorf("old ends still warn: %v", found)
	}
}

func TestClockThatWasAheadLocksNobodyOut(t *testing.T) {
	for sentence, c := range map[string]struct{ meanwhile, afterwards func(*agingHost) }{
		"the host's alone":       {(*agingHost).runLoop, func(*agingHost) {}},
		"the host's, at a start": {func(h *agingHost) { h.restart(); h.runLoop() }, (*agingHost).restart},
		"the brokers' too, and root removes the newest time seen": {
			func(h *agingHost) {
				h.beat()
				h.end(h.approve(h.request("erin", nil)), broker.EndedByWithdraw)
				h.pass(2 * day)
				h.wantEnds(0, 0)
			}, (*agingHost).removeNewestTime},
	} {
		t.Run(sentence, func(t *testing.T) {
			h := newAgingHost(t)
			now := h.clock.Now()
			revoked := h.revoke(h.grant("alice"))
			h.m.Clock.Set(3650*day, time.Hour)
			c.meanwhile(h)
			h.setClockTo(now + 3600)
			c.afterwards(h)
			h.beat()
			h.pass(2 * time.Minute)
			h.grant("alice")
			h.restart()
			h.grant("erin")
			h.setClockTo(now)
			h.beat()
			h.show(revoked, false)
		})
	}
}

// A broker keeps a grant back and stays silent until its window is over. Then the clock is set into that window, and
// the broker agrees with it.
func TestThreat_ClockRollbackWithLyingBrokerCannotReviveExpiredGrant(t *testing.T) {
	h := newAgingHost(t)
	h.pass(time.Hour)
	then := h.clock.Now()
	keptBack := h.approve(h.request("alice", nil))
	h.m.Clock.Pass(time.Hour)
	h.runLoop()
	h.setClockTo(then + 5)
	for range 2 {
		h.beat()
		h.pass(5 * time.Second)
		h.show(keptBack, false)
		h.restart()
	}
}

// The same attack, when the window passes while the agent is stopped and the machine keeps running.
func TestThreat_ClockRollbackCannotReviveGrantExpiredWhileAgentDown(t *testing.T) {
	h := newAgingHost(t)
	h.pass(time.Hour)
	then := h.clock.Now()
	keptBack := h.approve(h.request("alice", nil))
	h.m.Clock.Pass(time.Hour)
	h.restart()
	h.runLoop()
	h.setClockTo(then + 5)
	h.beat()
	h.show(keptBack, false)
}

// The offline limit and the stewards' delay both count from the last contact.
func TestThreat_SettingClockDoesNotChangeAgeOfLastBrokerContact(t *testing.T) {
	for _, clockShows := range []statement.Seconds{0, statement.Day} {
		h := newAgingHost(t)
		then := h.clock.Now()
		h.m.Clock.Pass(time.Minute)
		h.setClockTo(then.Add(clockShows))
		for _, load := range []func(){func() { h.must(h.Reload()) }, h.restart} {
			load()
			s := h.Snapshot()
			if age := s.Boot - s.Contact.Boot; age.Round(time.Minute) != time.Minute {
				t.Errorf("with the clock %d s after the last contact, its age is %s, want a minute", clockShows, age)
			}
		}
	}
}

// A hostile broker cannot fill memory or disk with dossiers that open nothing. Open grants and all ends stay.
func TestNumberOfStoredUnusableGrantProofsIsBounded(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, deployment)
	live := hosttest.DBAdminGrant("alice", "db1")(deployment)
	ended := hosttest.DBAdminGrant("erin", "db1")(deployment)
	a := openLedger(m)
	a.config.Limits.Dossiers = 5
	for _, d := range []broker.Dossier{live, ended} {
		if err := a.takeDossier(d); err != nil {
			t.Fatal(err)
		}
	}
	a.runLoop()
	if err := a.takeEnded(ended.Request.Hash(), storage.Tombstone{How: "revoke"}); err != nil {
		t.Fatal(err)
	}
	for range 20 {
		if err := a.takeDossier(deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t),
			"mallory")); err != nil {
			t.Fatal(err)
		}
		a.runLoop()
	}
	if n := len(a.dossiers); n != 5 {
		t.Errorf("%d dossiers in memory", n)
	}
	if n := m.CountFiles(storage.DossierDir); n != 5 {
		t.Errorf("%d dossiers on disk", n)
	}
	a.wantOpens(live.Stem(), true)
	if err := a.takeDossier(ended); err != nil {
		t.Fatal(err)
	}
	a.runLoop()
	a.wantOpens(ended.Stem(), false)
}

func TestQuarantinedStateFilesAreDeletedAfter90Days(t *testing.T) {
	h := newAgingHost(t)
	h.m.WriteFile(h.agentDir.Path(storage.ReportDir, "refused.json"), "{}", 0o600)
	h.agentDir.SetAside(errors.New("no"), storage.ReportDir, "refused.json")
	before := h.m.CountFiles(storage.AsideDir)
	h.pass(91 * day)
	if n := h.m.CountFiles(storage.AsideDir); before != 1 || n != 0 {
		t.Errorf("%d of %d files stay", n, before)
	}
}

func TestRetainedExtensionProofsAreLimitedPerUser(t *testing.T) {
	l := &Ledger{host: broker.Host{Name: "db1"}, dossiers: map[broker.Stem]*heldDossier{}}
	for person, links := range map[statement.Person]statement.Time{"alice": 2 * maxCarrying, "erin": 3} {
		var before broker.GrantID
		for n := range 1 + links {
			stem := broker.Stem(fmt.Sprint(person, int(n)))
			g := broker.Grant{ID: stem.Grant(), Person: person, Extends: before, From: n + 1, Until: n + 2,
				Hosts: []statement.HostName{"db1"}, Reach: policy.Selector{Any: true}}
			l.dossiers[stem] = &heldDossier{grant: Grant{Grant: g}}
			before = g.ID
		}
	}
	if busy := l.inUse([]broker.Stem{"alice0", "erin0"}); len(busy) != 1+maxCarrying+1+3 || !busy["erin3"] {
		t.Errorf("%d dossiers stay", len(busy))
	}
}
