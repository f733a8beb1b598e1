package cluster

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

type agedBroker struct {
	Config
	world *brokertest.Deployment
}

// newAgedBroker prepares the data directory of a long-running broker, in memory. The audit log is padded with refusals to
// the given number of events, so the live state is the same whatever that number is. The newest raft snapshot covers them
// all.
func newAgedBroker(t testing.TB, events uint64) agedBroker {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, err := os.MkdirTemp("/dev/shm", "pim-aged-")
	must(err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	world := brokertest.New(t, nil)
	config := Config{Name: "b1", Dir: dir, Log: io.Discard, Now: brokertest.Now}
	must(storage.Bootstrap(config.StorageOptions(), world.Chain.Proofs()))
	node := openNode(t, config)
	propose := func(p statement.Proof) {
		command, err := fsm.CommandFor(p, 0)
		must(err)
		if _, err := node.Propose(t.Context(), command); err != nil && broker.KindOf(err) != broker.Missing {
			t.Fatal(err)
		}
	}
	propose(world.Enrolment("web1", "web", brokertest.Key(t)))
	for i := range 50 {
		propose(world.SignRequest("alice", "web-deploy", statement.HostName([]string{"web1", "web9"}[i%2]), 3600,
			world.Keys["alice"], nil))
	}
	last := node.raft.LastIndex()
	must(node.Close())

	log, err := storage.OpenEvents(dir)
	must(err)
	state := fsm.NewState()
	leaves, err := log.Read(0, int(log.Len()))
	must(err)
	var filler *event.StatementRefused
	for _, leaf := range leaves {
		e, err := event.Decode(leaf)
		must(err)
		fsm.Evolve(state, e)
		if refused, is := e.(*event.StatementRefused); is {
			filler = refused
		}
	}
	for log.Len() < events {
		var batch [][]byte
		for len(batch) < 1000 && log.Len()+uint64(len(batch)) < events {
			next := *filler
			next.Index = state.Index()
			next.At = state.Now()
			fsm.Evolve(state, &next)
			leaf, err := event.Encode(&next)
			must(err)
			batch = append(batch, leaf)
		}
		must(log.Append(log.Len(), batch))
		for log.NeedsCompaction() {
			must(log.Compact())
		}
	}
	must(log.Close())
	must(snapshotOf(dir, state, last))
	return agedBroker{config, world}
}

// snapshotOf writes a raft snapshot of state, at the given raft index, into the data directory dir.
func snapshotOf(dir string, state *fsm.State, index uint64) error {
	store, err := storage.OpenRaft(dir, nil)
	if err != nil {
		return err
	}
	defer store.Close()
	var entry raft.Log
	if err := store.GetLog(index, &entry); err != nil {
		return err
	}
	kept, err := storage.OpenSnapshots(dir, &storage.FailStop{}, io.Discard)
	if err != nil {
		return err
	}
	members := raft.Configuration{Servers: []raft.Server{{ID: "b1", Address: "b1"}}}
	_, transport := raft.NewInmemTransport("b1")
	sink, err := kept.Create(1, index, entry.Term, members, 1, transport)
	if err != nil {
		return err
	}
	return frozenState{of: &machine{disk: &storage.FailStop{}}, state: state.Freeze()}.Persist(sink)
}

func openNode(t testing.TB, config Config) *Node {
	t.Helper()
	node, err := Open(config)
	if err == nil {
		err = node.Ready(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return node
}

// measurements holds the times and sizes that could grow with the length of a broker's audit log.
type measurements struct {
	preflight, restart, snapshot time.Duration
	state                        int64 // bytes of the snapshot
	disk                         int64 // bytes of events.db
}

// measure restarts the brokers in turn, the given number of times each, and returns the results for each broker. The times
// are means, because a start sometimes has to wait for a timer.
func measure(t testing.TB, times int, configs ...agedBroker) []measurements {
	t.Helper()
	mean := make([]measurements, len(configs))
	for range times {
		for i, config := range configs {
			preflight, restart, snapshot := timeRestart(t, config.Config)
			m := &mean[i]
			n := time.Duration(times)
			m.preflight = m.preflight + preflight/n
			m.restart = m.restart + restart/n
			m.snapshot = m.snapshot + snapshot/n
		}
	}
	for i, config := range configs {
		states, err := filepath.Glob(filepath.Join(config.Dir, storage.SnapshotsDir, "*", "state.bin"))
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range states {
			mean[i].state = max(mean[i].state, sizeOf(t, path))
		}
		mean[i].disk = sizeOf(t, filepath.Join(config.Dir, storage.EventsFile))
	}
	return mean
}

func sizeOf(t testing.TB, path string) int64 {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}

// timeRestart starts and stops a broker once. It returns how long the preflight check, the start and a snapshot took.
func timeRestart(t testing.TB, config Config) (preflight, restart, snapshot time.Duration) {
	t.Helper()
	start := time.Now()
	if err := storage.Preflight(config.Dir); err != nil {
		t.Fatal(err)
	}
	preflight = time.Since(start)
	start = time.Now()
	node := openNode(t, config)
	restart = time.Since(start)
	start = time.Now()
	if err := node.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	snapshot = time.Since(start)
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	return preflight, restart, snapshot
}

func (m measurements) String() string {
	return fmt.Sprintf("preflight %s, restart until it answers %s, snapshot %s of %d bytes; events.db %d MB",
		m.preflight.Round(time.Microsecond*100),
		m.restart.Round(time.Millisecond), m.snapshot.Round(time.Microsecond*100), m.state, m.disk>>20)
}

// TestSnapshotSizeDoesNotGrowWithAuditLog has the same live state after a thousand and after ten thousand events.
func TestSnapshotSizeDoesNotGrowWithAuditLog(t *testing.T) {
	all := measure(t, 1, newAgedBroker(t, 1_000), newAgedBroker(t, 10_000))
	if all[1].state > all[0].state+1024 {
		t.Errorf("a snapshot grows with what ever happened: %s, and then %s", all[0], all[1])
	}
}

// BenchmarkRestart measures brokers with up to a million events. The baseline is a broker with ten thousand.
func BenchmarkRestart(b *testing.B) {
	ages := []uint64{10_000, 100_000, 1_000_000}
	configs := make([]agedBroker, len(ages))
	for i, events := range ages {
		configs[i] = newAgedBroker(b, events)
	}
	var all []measurements
	for b.Loop() {
		all = measure(b, 25, configs...)
	}
	for i, events := range ages {
		b.Logf("%7d events: %s", events, all[i])
	}
	for i, took := range decideInTurn(b, configs[0], configs[2]) {
		m := all[2*i]
		prefix := []string{"floor-", ""}[i]
		b.ReportMetric(took.Seconds()*1000, prefix+"decision-ms")
		b.ReportMetric((m.preflight+m.restart).Seconds()*1000, prefix+"restart-ms")
		b.ReportMetric(m.snapshot.Seconds()*1000, prefix+"snapshot-ms")
	}
}

// decideInTurn returns each broker's median time to handle a request that opens a grant.
func decideInTurn(b *testing.B, brokers ...agedBroker) (medians []time.Duration) {
	nodes := make([]*Node, len(brokers))
	took := make([][101]time.Duration, len(brokers))
	for i, a := range brokers {
		nodes[i] = openNode(b, a.Config)
		defer nodes[i].Close()
	}
	for turn := range took[0] {
		for i, a := range brokers {
			command, err := fsm.CommandFor(a.world.SignRequest("alice", "web-deploy", "web1", 60, brokertest.Key(b), nil), 0)
			start := time.Now()
			if _, refused := nodes[i].Propose(b.Context(), command); err != nil || refused != nil {
				b.Fatal(err, refused)
			}
			took[i][turn] = time.Since(start)
		}
	}
	for _, each := range took {
		slices.Sort(each[:])
		medians = append(medians, each[len(each)/2])
	}
	return medians
}

// BenchmarkPreflightOfTheLongestLog times the preflight check of a raft.db that has as many entries as raft keeps while
// the state is small.
func BenchmarkPreflightOfTheLongestLog(b *testing.B) {
	config := newAgedBroker(b, 100)
	store, err := storage.OpenRaft(config.Dir, nil)
	if err != nil {
		b.Fatal(err)
	}
	last, err := store.LastIndex()
	if err != nil {
		b.Fatal(err)
	}
	command := make([]byte, 2500) // about the size of a signed request
	for range (trailingCommands + snapshotAfter) / 64 {
		batch := make([]*raft.Log, 64)
		for i := range batch {
			last++
			batch[i] = &raft.Log{Index: last, Term: 9, Data: command}
		}
		if err := (storage.CheckedLog{LogStore: store}).StoreLogs(batch); err != nil {
			b.Fatal(err)
		}
	}
	if err := store.Close(); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if err := storage.Preflight(config.Dir); err != nil {
			b.Fatal(err)
		}
	}
}
