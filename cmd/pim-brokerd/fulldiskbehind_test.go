//go:build root && slow

package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"pim-ssh/broker/brokertest"
	"pim-ssh/cluster/storage"
)

// spendReserve removes the preallocated space from a stopped broker's database, as if a few thousand events had used it up.
func (r *testCluster) spendReserve(path string) {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
	r.must(err)
	var used int64
	r.must(errors.Join(db.View(func(tx *bbolt.Tx) error { used = tx.Size(); return nil }), db.Close()))
	r.must(os.Truncate(path, used))
}

func TestLaggingBrokerWithFullDiskCanDeleteArchivedEvents(t *testing.T) {
	for name, c := range map[string]struct {
		full        string
		archivesAll bool
	}{
		"raft.db is full":              {storage.RaftFile, false},
		"events.db is full":            {storage.EventsFile, false},
		"it lacks some of the archive": {storage.RaftFile, true},
	} {
		t.Run(name, func(t *testing.T) {
			r, partition := newArchivingOnSmallDisk(t)
			old := r.carryover
			b1 := r.brokers["b1"]
			r.stop("b1")
			r.spendReserve(filepath.Join(b1.dir, c.full))
			brokertest.Fill(t, partition)
			r.closePeriod()
			r.closePeriod()
			r.start("b1")
			r.waitFor("b1 cannot write", func() bool { return strings.Contains(b1.output.String(), c.full+": no space left") })
			if strings.Contains(b1.output.String(), "files are damaged") {
				t.Error("b1 mistook the full disk for damage, and deleted its published audit log")
			}
			if !c.archivesAll {
				r.carryover = old
			}
			r.submitUntilTaken(r.deployment.Archive(r.carryover, nil))
			r.waitForDrop("b2", "b3")
			if c.full == storage.EventsFile { // it has exited
				r.kill("b1")
				r.start("b1")
			}
			r.waitForDrop("b1")
			r.stop("b2")
			answer, err := r.submit(r.as("alice"), r.newRequest("alice"))
			r.must(err)
			r.checkpoint("b1", answer.Index)
		})
	}
}
