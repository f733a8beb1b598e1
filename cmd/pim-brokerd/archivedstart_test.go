package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

// The size of the audit log in BenchmarkArchivedHistory, in events.
const (
	archivedOnce = 40 * statement.ArchiveStep
	notArchived  = 10 * statement.ArchiveStep
)

// BenchmarkArchivedHistory starts a broker, and adds a new one, with one history archived and with ten times that. Both
// have the same events behind it. A broker counts as ready when it serves a checkpoint and the alerts.
func BenchmarkArchivedHistory(b *testing.B) {
	clusters := []*testCluster{withArchivedHistory(b, archivedOnce), withArchivedHistory(b, 10*archivedOnce)}
	for b.Loop() {
		var starts, joins [2][]float64
		for range 5 {
			for i, r := range clusters {
				r.stop("b1")
				r.start("b1")
				starts[i] = append(starts[i], r.msUntilReady("b1"))
			}
		}
		for range 3 {
			for i, r := range clusters {
				joins[i] = append(joins[i], r.timeNewBroker("b2"))
			}
		}
		for i, prefix := range []string{"floor-", ""} {
			b.ReportMetric(slices.Sorted(slices.Values(starts[i]))[2], prefix+"start-ms")
			b.ReportMetric(slices.Sorted(slices.Values(joins[i]))[1], prefix+"join-ms")
		}
	}
}

// withArchivedHistory returns a cluster with the single broker b1, which has archived and dropped the given number of
// events.
func withArchivedHistory(b *testing.B, archived uint64) *testCluster {
	r := newTestClusterWithPolicy(b, brokertest.WithArchive)
	for _, name := range []statement.BrokerName{"b3", "b2"} {
		r.remove(name)
		r.waitForMembership(name, api.MembershipRemoved)
		r.stop(name)
	}
	r.stop("b1")
	c := r.age(r.brokers["b1"].dir, archived)
	r.start("b1")
	r.waitFor("the events are a second old", func() bool { return brokertest.Now() > c.Until() })
	r.msUntilReady("b1")
	r.submitUntilTaken(r.deployment.Archive(c, nil))
	r.waitForLog("b1", "dropped archived events")
	r.submitUntilTaken(r.newRequest("alice")) // a new event makes the broker save its history file again when it stops
	r.msUntilReady("b1")
	return r
}

// age appends host reports directly to the disk of a single, stopped broker, and writes a Raft snapshot that includes
// them. It returns the archive snapshot of as many events as archived says.
func (r *testCluster) age(dir string, archived uint64) (c *carryover.Snapshot) {
	log, err := storage.OpenEvents(dir)
	r.must(err)
	defer log.Close()
	leaves, state := r.readFirstEvents(log)
	signer, err := ssh.NewSignerFromSigner(r.host)
	r.must(err)
	for state.Index() < archived+notArchived {
		report := statement.Report{What: statement.SessionRefused, Head: r.deployment.Head(statement.KindReport, ""),
			Sequence: state.Index(), At: state.Now(), Service: "pim-hostd", Account: "deploy", Why: "no grant"}
		report.Host = "web1"
		e := &event.HostReported{Host: "web1", Proof: brokertest.Unsigned(report)}
		if state.Index() >= archived { // sign the events that are not archived, because a backup verifies them
			e.Proof, err = statement.Sign(report, signer)
			r.must(err)
		}
		event.Stamp(e, state.Index(), state.Now())
		fsm.Evolve(state, e)
		leaf, err := event.Encode(e)
		r.must(err)
		leaves = append(leaves, leaf)
	}
	r.must(log.Append(0, leaves))
	r.must(writeSnapshot(dir, state))
	return logtest.CarryoverAfter(r.t, nil, leaves[:archived])
}

// readFirstEvents returns the events of a new deployment, and the state that results from applying them.
func (r *testCluster) readFirstEvents(log *storage.EventLog) ([][]byte, *fsm.State) {
	leaves, err := log.Read(0, statement.ArchiveStep)
	r.must(err)
	state := fsm.NewState()
	for _, leaf := range leaves {
		e, err := event.Decode(leaf)
		r.must(err)
		fsm.Evolve(state, e)
	}
	return leaves, state
}

// writeSnapshot saves state as a Raft snapshot at the last index of Raft's log, with b1 as the only member. It then
// deletes the earlier entries of that log.
func writeSnapshot(dir string, state *fsm.State) error {
	store, err := storage.OpenRaft(dir, nil)
	if err != nil {
		return err
	}
	defer store.Close()
	var last raft.Log
	index, indexErr := store.LastIndex()
	snapshots, openErr := storage.OpenSnapshots(dir, &storage.FailStop{}, io.Discard)
	if err := errors.Join(indexErr, openErr, store.GetLog(index, &last)); err != nil {
		return err
	}
	_, transport := raft.NewInmemTransport("b1")
	sink, err := snapshots.Create(1, index, last.Term, raft.Configuration{Servers: []raft.Server{{ID: "b1", Address: "b1"}}},
		index, transport)
	if err != nil {
		return err
	}
	err = state.Freeze().Encode(sink)
	return errors.Join(err, sink.Close(), store.DeleteRange(1, index-1))
}

// msUntil returns how many milliseconds pass until holds is true. It polls every 5 ms, to keep the measurement precise.
func (r *testCluster) msUntil(what string, holds func() bool) float64 {
	begun := time.Now()
	again := time.Tick(5 * time.Millisecond)
	for ; !holds(); <-again {
		if time.Since(begun) > waitTimeout {
			r.t.Fatal("timed out waiting until " + what)
		}
	}
	return time.Since(begun).Seconds() * 1000
}

func (r *testCluster) msUntilReady(name statement.BrokerName) float64 {
	ctx := r.t.Context()
	frank := r.at(name, "frank")
	return r.msUntil("it is ready", func() bool {
		_, err := frank.Record(ctx)(logtree.PathCheckpoint)
		if err == nil {
			_, err = auditquery.Alerts(ctx, frank, false)
		}
		return err == nil
	})
}

// timeNewBroker adds a broker with an empty disk, returns how many milliseconds it takes to become ready, and removes
// it again. The measurement starts when the leader begins to send a snapshot, because the leader looks for new members
// only every two seconds.
func (r *testCluster) timeNewBroker(name statement.BrokerName) float64 {
	dir := r.brokers[name].dir
	runProgram(r.t, 0, "quarantine", "--dir", dir)
	r.must(errors.Join(os.RemoveAll(filepath.Join(dir, auditLogDir)), os.RemoveAll(filepath.Join(dir, historyFile))))
	disk := r.join(name)
	r.brokers[name].output.reset()
	r.start(name)
	r.waitForLog(name, "cluster add")
	r.add(name, disk, true)
	r.msUntil("a snapshot comes", func() bool {
		begun, _ := os.ReadDir(filepath.Join(dir, storage.SnapshotsDir))
		return len(begun) > 0
	})
	took := r.msUntilReady(name)
	r.remove(name)
	r.waitForMembership(name, api.MembershipRemoved)
	r.kill(name)
	return took
}
