package verifylog

import (
	"runtime"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// publish returns the events of a log as its broker publishes them.
func publish(d *brokertest.Deployment, log *logtest.Live) AuditLog {
	g := growingLog{Deployment: d, state: log.State, leaves: log.Leaves, now: d.Clock()}
	return g.auditLog()
}

func allocationsOf(do func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	do()
	runtime.ReadMemStats(&after)
	return after.Mallocs - before.Mallocs
}

func TestVerifyChecksEachRevisionOnce(t *testing.T) {
	const revisions = 20
	d := brokertest.New(t, nil)
	for range revisions - 1 {
		d.AdoptPolicy(d.SignPolicy(d.NextPolicy(func(*policy.Document) {}), "dave"))
	}
	auditLog := publish(d, logtest.NewLive(t, d))

	before := statement.Verifications()
	if _, err := Verify(auditLog, nil); err != nil {
		t.Fatal(err)
	}
	if got := statement.Verifications() - before; got != revisions {
		t.Errorf("verified %d signatures for %d revisions with one signature each", got, revisions)
	}
}

// The log has more batches than package statement caches, and each is too large to be cached for long.
func TestVerifyDecodesEachBatchOnce(t *testing.T) {
	d := brokertest.New(t, nil)
	log := logtest.NewLive(t, d)
	identity := brokertest.Key(t)
	log.File(d.Enrolment("web1", "web", identity))

	grant := string(broker.StemOf(statement.Hash{}).Grant())
	var batches []statement.Report
	for n := range 400 {
		batch := brokertest.Batch(brokertest.SudoRuns(grant, "root", 40*n+1, 40, d.Clock())...)
		batch.Head = d.Head(statement.KindReport, "")
		batch.Host = "web1"
		batch.Sequence = uint64(n + 1)
		proof, err := statement.Sign(batch, identity)
		if err != nil {
			t.Fatal(err)
		}
		log.File(proof)
		batches = append(batches, batch)
	}
	auditLog := publish(d, log)

	// Open copies that another key has signed. They replace the log's batches in the cache, as if in a new process.
	var decodingOnce uint64
	other := brokertest.Key(t)
	for _, batch := range batches {
		proof, err := statement.Sign(batch, other)
		if err != nil {
			t.Fatal(err)
		}
		decodingOnce += allocationsOf(func() { _, err = statement.Open(proof) })
		if err != nil {
			t.Fatal(err)
		}
	}

	verifying := allocationsOf(func() {
		if result, err := Verify(auditLog, nil); err != nil || result.Refused > 0 {
			t.Fatalf("%d batches were refused: %v", result.Refused, err)
		}
	})
	if verifying > decodingOnce*3/2 {
		t.Errorf("Verify made %d allocations, but decoding each batch once takes only %d", verifying, decodingOnce)
	}
}
