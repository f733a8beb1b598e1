//go:build root

package agent

import (
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/report"
	"pim-ssh/pam/storage"
)

// agingHost is an agent whose clocks only the test moves. The test also acts as its broker and runs its loop.
type agingHost struct {
	*testAgent
	t *testing.T
	m *machine
	d *brokertest.Deployment
}

func newAgingHost(t *testing.T) *agingHost {
	h := &agingHost{t: t, d: brokertest.New(t, nil)}
	h.m = newMachine(t, h.d)
	h.m.Clock.Stop()
	h.testAgent = h.m.startAgent()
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
	h.must(h.testAgent.send(f))
}

// runRounds runs the loop until it has no more work.
func (h *agingHost) runRounds() {
	for h.reconcile(h.t.Context()); len(h.wake) > 0; {
		h.reconcile(h.t.Context())
	}
}

// beat sends a heartbeat with the host's own time, even if that is wrong, and runs the loop.
func (h *agingHost) beat() {
	h.send(watch.Frame{Beat: h.clock.Now()})
	h.runRounds()
}

func (h *agingHost) pass(d time.Duration) {
	h.m.Clock.Pass(d)
	h.beat()
}

func (h *agingHost) restart() { h.testAgent = h.m.restart(h.testAgent) }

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

// show sends a grant proof to the host, and checks that the grant opens exactly if opens is true.
func (h *agingHost) show(d broker.Dossier, opens bool) broker.Dossier {
	h.t.Helper()
	h.send(watch.Frame{Dossier: &d})
	h.runRounds()
	h.m.WantPresent(d.Stem(), opens)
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
	h.runRounds()
	h.m.WantPresent(d.Stem(), false)
	return d
}

// withdrawMany tells the host that n requests were withdrawn, none of which it has seen.
func (h *agingHost) withdrawMany(n int, span broker.RequestSpan) {
	for range n {
		h.send(watch.Frame{Ended: &watch.EndedFrame{Request: statement.HashOf([]byte(brokertest.Nonce())),
			How: broker.EndedByWithdraw, At: h.clock.Now(), Span: span}})
		h.runRounds()
	}
}

func TestRevocationWorksWhenAllAgentStorageLimitsAreReached(t *testing.T) {
	h := newAgingHost(t)
	h.m.FillReports(2)
	h.m.limits = ledger.Limits{Tombstones: 8, Dossiers: 4}
	h.restart()
	live := h.grant("alice")
	r := statement.Report{What: statement.SessionRefused, Service: "sudo", At: h.clock.Now(), Why: "no"}
	span := broker.RequestSpan{Person: "erin", Asked: h.clock.Now(), Until: h.clock.Now() + 3600}
	h.withdrawMany(6, span)
	if used := h.LimitsUsed(); used["ends"] != 0.75 {
		t.Errorf("three quarters are used, and metrics get %v", used)
	}
	h.withdrawMany(20, span)
	for range 10 {
		h.show(broker.Dossier{Request: h.request("mallory", nil)}, false)
		h.reporter.Put(r)
		h.reporter.Flush()
	}
	for range 40_000 { // more than the queue takes
		h.reporter.Put(r)
	}
	h.revoke(live)
	h.restart()
	h.show(live, false)
	h.pass(time.Second)
	h.grant("erin")
}

// countedEnds counts the reports of ended grants. It passes them on to the real Reporter only if passOn is set.
type countedEnds struct {
	*report.Reporter
	passOn       bool
	all, waiting int
}

func (c *countedEnds) Ended(grant broker.Stem, how storage.EndedHow, sessions, processes int, workLeft bool, notes ...string) {
	c.all++
	if c.passOn {
		c.waiting++
		c.Reporter.Ended(grant, how, sessions, processes, workLeft, notes...)
	}
}
