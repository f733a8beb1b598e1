package main

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

var verifyRevisions = flag.Int("verify.revisions", 2000, "the number of revisions in BenchmarkVerifyRevisions")

// BenchmarkVerifyRevisions runs audit verify against a broker whose log ends with 2 000 revisions of a policy with 1 000
// users. Nothing comes between them, so each bundle of 256 events is as large as it can be.
func BenchmarkVerifyRevisions(b *testing.B) {
	r := newBrokerWithPast(b, os.Args[0], event.Rules, withRevisions(*verifyRevisions))
	frank := r.auditorWith(cli(b))
	measureUsage(b, frank.command(buildRusage(b), frank.cli, "audit", "verify", "--require-complete")).report(b, "verify")
}

// auditorWith returns an auditor who runs the given pim-ssh. He has joined under the first revision, and has fetched
// the others since.
func (r *testCluster) auditorWith(program string) *cliUser {
	frank := r.joinedUserWith(program, r.deployment.Chain.Until(1), "frank")
	frank.mustRun(0, "status")
	return frank
}

// past writes an audit log straight to a broker's disk, because a running broker limits a signer's rate, and cannot
// backdate events.
type past struct {
	*testCluster
	live *logtest.Live
	log  *storage.EventLog
}

// newBrokerWithPast starts a single broker whose audit log began 12 hours ago, with the enrolment of web1 and whatever
// write adds. It returns when the broker has published and indexed that log.
func newBrokerWithPast(b *testing.B, build string, rules int, write func(past)) *testCluster {
	r := bootstrapTestCluster(b, []statement.BrokerName{"b1"}, b.TempDir(), build, func(*policy.Document) {})
	dir := r.brokers["b1"].dir
	log, err := storage.OpenEvents(dir)
	r.must(err)
	r.deployment.Time = brokertest.Now().Add(-12 * 3600)
	p := past{r, logtest.NewLiveUnder(b, r.deployment, rules), log}
	p.enrol("web1")
	write(p)
	r.must(errors.Join(log.Close(), writeSnapshot(dir, p.live.State)))
	r.deployment.Time = 0

	r.start("b1")
	r.awaitPublished("b1", p.live.State.Index())
	return r
}

// file applies signed messages as a broker would, and appends the resulting events to the broker's audit log.
func (p past) file(proofs ...statement.Proof) {
	for _, proof := range proofs {
		p.live.File(proof)
	}
	p.must(p.log.Append(p.log.Len(), p.live.Leaves))
	p.live.Leaves = nil
}

// enrol adds a host's enrolment and its readiness report to the audit log.
func (p past) enrol(name statement.HostName) {
	identity := brokertest.Key(p.t)
	ready := statement.Report{Head: p.deployment.Head(statement.KindReport, ""), Sequence: 1, What: statement.HostReady,
		Mode: statement.Enforcing, Version: "0.6.0", Service: "pim-hostd", At: p.deployment.Time}
	ready.Host = name
	report, err := statement.Sign(ready, identity)
	p.must(err)
	p.file(p.deployment.Enrolment(name, "web", identity), report)
}

// withRevisions writes revisions of a policy with 1 000 users, one a second.
func withRevisions(revisions int) func(past) {
	return func(p past) {
		d := p.deployment
		doc := d.NextPolicy(brokertest.WithLoadUsers)
		for range revisions {
			d.Time++
			p.file(d.SignPolicy(doc, "dave"))
			d.Chain = p.live.State.Chain()
			doc = d.Chain.Next(doc, doc.Expires+1)
		}
	}
}

// awaitPublished waits until a broker has published and indexed the given number of events. It waits longer than
// waitFor, because the broker first verifies every revision.
func (r *testCluster) awaitPublished(name statement.BrokerName, events uint64) {
	auditor := r.at(name, "frank")
	chain := r.deployment.Chain
	for end := time.Now().Add(20 * waitTimeout); time.Now().Before(end); pause(r.t.Context(), time.Second) {
		text, _ := os.ReadFile(filepath.Join(r.brokers[name].dir, auditLogDir, logtree.PathCheckpoint))
		signed, err := logtree.Open(text, chain.Deployment(), chain.Current().LogKeys())
		if err != nil || signed.Size < events {
			continue
		}
		if _, err := auditquery.Alerts(r.t.Context(), auditor, false); err == nil { // this query succeeds once the index is built
			return
		}
	}
	r.t.Fatalf("%s has not published %d events", name, events)
}
