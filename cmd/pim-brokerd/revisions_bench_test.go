package main

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"pim-ssh/broker/audit"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

var verifyRevisions = flag.Int("verify.revisions", 2000, "the number of revisions in BenchmarkVerifyRevisions")

// BenchmarkVerifyRevisions runs audit verify against a broker whose log ends with 2 000 revisions of a policy with 1 000
// users. Nothing comes between them, so each bundle of 256 events is as large as it can be.
func BenchmarkVerifyRevisions(b *testing.B) {
	r := newTestClusterOf(b, []statement.BrokerName{"b1"}, b.TempDir(), os.Args[0], func(*policy.Document) {})
	frank := r.person("frank")
	r.stop("b1")
	events := r.addRevisions(r.brokers["b1"].dir, *verifyRevisions)
	r.start("b1")
	r.awaitPublished("b1", events)
	frank.mustRun(0, "status") // fetches the revisions
	reportUsage(b, "verify", frank.command(buildRusage(b), frank.cli, "audit", "verify", "--require-complete"))
}

// addRevisions writes to the disk of a broker that is alone, because a running one limits a steward's rate. It returns
// the size of the log.
func (r *testCluster) addRevisions(dir string, revisions int) uint64 {
	log, err := storage.OpenEvents(dir)
	r.must(err)
	defer log.Close()
	_, state := r.readFirstEvents(log)
	d := r.deployment
	doc := d.NextPolicy(brokertest.WithLoadPeople)
	for range revisions {
		command, err := fsm.CommandFor(d.SignPolicy(doc, "dave"), brokertest.Now())
		r.must(err)
		decided, err := fsm.Decide(state, command.WithRulesOf(state))
		r.must(err)
		for _, e := range decided.Events {
			leaf, err := event.Encode(e)
			r.must(err)
			r.must(log.Append(state.Index(), [][]byte{leaf}))
			fsm.Evolve(state, e)
		}
		d.Chain = state.Chain()
		doc = d.Chain.Next(doc, doc.Expires+1)
	}
	r.must(writeSnapshot(dir, state))
	return state.Index()
}

// awaitPublished waits longer than waitFor, because the broker first verifies and indexes every revision.
func (r *testCluster) awaitPublished(name statement.BrokerName, events uint64) {
	auditor := r.at(name, "frank")
	chain := r.deployment.Chain
	for end := time.Now().Add(20 * waitTimeout); time.Now().Before(end); pause(r.t.Context(), time.Second) {
		text, _ := os.ReadFile(filepath.Join(r.brokers[name].dir, auditLogDir, audit.PathCheckpoint))
		signed, err := audit.Open(text, chain.Deployment(), chain.Current().LogKeys())
		if err != nil || signed.Size < events {
			continue
		}
		if _, err := auditor.Alerts(r.t.Context(), false); err == nil { // the index is built
			return
		}
	}
	r.t.Fatalf("%s has not published %d events", name, events)
}
