package storage

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
)

// testDisk is a broker's data directory, which a test writes to in the same way as a running node would.
type testDisk struct {
	t          *testing.T
	deployment *brokertest.Deployment
	config     Options
	raft       *raftboltdb.BoltStore
	entries    CheckedLog
	log        *EventLog
	state      *fsm.State
	last       uint64 // the index of the newest raft entry
}

// newTestDisk bootstraps a data directory on an in-memory file system, because these tests do not need durability.
func newTestDisk(t *testing.T) *testDisk {
	t.Helper()
	t.Setenv("TMPDIR", "/dev/shm")
	d := &testDisk{t: t, deployment: brokertest.New(t, nil), state: fsm.NewState(), last: 1}
	d.config = Options{Name: "b1", Dir: t.TempDir(), Now: brokertest.Now, Log: io.Discard}
	d.must(Bootstrap(d.config, d.deployment.Chain.Proofs()))
	var err error
	d.raft, err = OpenRaft(d.config.Dir, nil)
	d.must(err)
	d.entries = CheckedLog{d.raft}
	d.log, err = OpenEvents(d.config.Dir)
	d.must(err)
	first, err := fsm.CommandFor(d.deployment.Chain.Proofs()[0], brokertest.Now())
	d.must(err)
	d.apply(first)
	return d
}

func (d *testDisk) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// apply stores a command as a raft entry, appends the resulting events to the event log, and updates the state.
func (d *testDisk) apply(command fsm.Command) {
	d.t.Helper()
	command = command.WithRulesOf(d.state)
	data, err := fsm.EncodeCommand(command)
	d.must(err)
	d.last++
	d.must(d.entries.StoreLog(&raft.Log{Index: d.last, Term: 2, Type: raft.LogCommand, Data: data}))
	decided, _ := fsm.Decide(d.state, command) // a refusal is logged as an event too
	var leaves [][]byte
	for _, e := range decided.Events {
		leaf, err := event.Encode(e)
		d.must(err)
		leaves = append(leaves, leaf)
	}
	d.must(d.log.Append(d.state.Index(), leaves))
	for _, event := range decided.Events {
		fsm.Evolve(d.state, event)
	}
}

// refuse applies the given number of requests for a host that is not enrolled. Each is refused and logs one event.
func (d *testDisk) refuse(times int) {
	d.t.Helper()
	for range times {
		p := d.deployment.SignRequest("alice", "web-deploy", "web1", 60, d.deployment.Keys["alice"], nil)
		command, err := fsm.CommandFor(p, brokertest.Now())
		d.must(err)
		d.apply(command)
	}
}

// snapshot writes a raft snapshot of the state, and truncates the raft log to its last 30 entries.
func (d *testDisk) snapshot() {
	d.t.Helper()
	snapshots, err := OpenSnapshots(d.config.Dir, &FailStop{}, io.Discard)
	d.must(err)
	sink, err := snapshots.Create(1, d.last, 2, raft.Configuration{}, 1, noTransport())
	d.must(err)
	data, err := fsm.EncodeState(d.state)
	d.must(err)
	_, err = io.Copy(sink, bytes.NewReader(data))
	d.must(errors.Join(err, sink.Close()))
	first, err := d.entries.FirstIndex()
	d.must(err)
	d.must(d.entries.DeleteRange(first, d.last-30))
}

func (d *testDisk) close() {
	d.t.Helper()
	d.must(errors.Join(d.log.Close(), d.raft.Close()))
}

// newUsedDisk returns the data directory of a broker that has been in use. It has votes from two elections, two snapshots
// and a truncated raft log.
func newUsedDisk(t *testing.T) string {
	t.Helper()
	d := newTestDisk(t)
	values := CheckedValues{d.raft}
	for term := range uint64(2) {
		d.must(errors.Join(values.SetUint64([]byte("CurrentTerm"), term+2),
			values.SetUint64([]byte("LastVoteTerm"), term+2),
			values.Set([]byte("LastVoteCand"), []byte("b1"))))
		d.refuse(60)
		d.snapshot()
	}
	d.refuse(10)
	d.must(AddChecksums(d.raft))
	d.close()
	return d.config.Dir
}

// TestReservedDiskSpaceFitsAtLeast1000Messages measures what one statement takes in each database.
func TestReservedDiskSpaceFitsAtLeast1000Messages(t *testing.T) {
	d := newTestDisk(t)
	r, err := OpenReserve(d.config.Dir, Hooks{})
	d.must(err)
	defer r.Close()
	used := func() (all [2]uint64) {
		for i, file := range r.files {
			all[i], err = usedBytes(file)
			d.must(err)
		}
		return all
	}
	d.refuse(100) // until the first pages are filled
	const n = 200
	before := used()
	d.refuse(n)
	after := used()
	for i, file := range r.files {
		each := (after[i] - before[i]) / n
		t.Logf("%s: %d bytes for each statement, %d of them in the reserve", file.Name(), each, reserveBytes/each)
		if reserveBytes/each < 1000 {
			t.Errorf("only %d fit", reserveBytes/each)
		}
	}
	d.close()
}
