package clustertest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	"pim-ssh/cluster/clustertest/network"
)

const (
	raftFile   = "raft.db"
	eventsFile = "events.db"
	lagWrites  = 3 // how many writes an unsynced database loses with the power
)

// diskFaults is what a disk does wrong for a while.
type diskFaults struct {
	slow      time.Duration // a write takes at most so much longer
	stall     time.Duration // and always so much
	fails     syscall.Errno // writes fail
	stepsFail bool          // steps of sealing and dropping fail, and nothing else
	onlyLog   bool          // fails is for raft's log alone
	injected  bool          // one did
}

// When is on which side of a write a broker dies.
type moment string

// The closed set.
const (
	before moment = "before"
	within moment = "torn within"
	after  moment = "after"
)

// death is a death that waits for its moment.
type death struct {
	at     cluster.Point
	when   moment
	skip   int // writes at that point to let pass first
	silent bool
}

// write does one durable write of a node, as its disk would, and dies there if that is the plan.
func (l *process) write(at cluster.Point, do func() error) error {
	if l.dead.Load() || l.broker.process() != l { // not yet, or no longer
		return do()
	}
	if at == cluster.PointDrop {
		defer l.watchDrop()()
	}
	l.waitIfHeld(at)
	l.delay(at)
	if err := l.broker.writeError(at); err != nil {
		return &fs.PathError{Op: "write", Path: string(at), Err: err}
	}
	if l.broker.cluster.shape.Breakage == NoSync && at == cluster.PointLog {
		l.saveUnsynced()
	}
	p := l.broker.deathAt(at)
	if p == nil {
		return do()
	}
	l.broker.cluster.log.note("%s dies %s %q", l.broker.Name, p.when, at)
	switch p.when {
	case before:
		l.kill(p.silent, nil)
		return do()
	case within:
		return l.writeTorn(at, p.silent, do)
	default:
		err := do()
		l.kill(p.silent, nil)
		return err
	}
}

// allocateNothing pretends to reserve blocks. A full disk is simulated, so no broker needs them, and in memory they
// would cost up to 26 MiB of zeroed pages at each start.
func allocateNothing(*os.File, int64, int64) error { return nil }

// delay takes as long as the disk, or the process, is held up.
func (l *process) delay(cluster.Point) {
	l.broker.mu.Lock()
	slow := l.broker.diskFaults.slow
	stall := l.broker.diskFaults.stall
	l.broker.mu.Unlock()
	if slow > 0 {
		l.mu.Lock()
		stall += time.Duration(l.random.Int64N(int64(slow)))
		l.mu.Unlock()
	}
	if stall > 0 {
		_ = network.Sleep(l.ctx, stall) // a dead one's is as good as over
	}
	_ = l.broker.cluster.Network.WaitUnfrozen(l.ctx, l.broker.Name)
}

// FillRaftLog leaves a broker no space for raft's entries.
func (c *Cluster) FillRaftLog(name statement.BrokerName) {
	c.brokers[name].setDiskFaults(diskFaults{fails: syscall.ENOSPC, onlyLog: true})
}

// writeError returns the error that a write meets.
func (b *Broker) writeError(at cluster.Point) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.diskFaults.fails == 0 || (b.diskFaults.onlyLog && at != cluster.PointLog) {
		return nil
	}
	if b.diskFaults.fails != syscall.ENOSPC || (at != cluster.PointSeal && at != cluster.PointDrop) { // these only wait for room
		b.diskFaults.injected = true
	}
	return b.diskFaults.fails
}

// deathAt returns the plan whose moment this is.
func (b *Broker) deathAt(at cluster.Point) *death {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.death == nil || b.death.at != at {
		return nil
	}
	if b.death.skip > 0 {
		b.death.skip--
		return nil
	}
	return b.death
}

// DieAt has the broker die at its next write at a point, or after some more.
func (b *Broker) dieAt(p death) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.death = &p
}

// Trouble gives the disk its trouble; the zero value takes it away.
func (b *Broker) setDiskFaults(is diskFaults) {
	b.mu.Lock()
	defer b.mu.Unlock()
	is.injected = b.diskFaults.injected
	b.diskFaults = is
}

// FailWrites makes a broker's writes fail with an I/O error from now on.
func (c *Cluster) FailWrites(name statement.BrokerName) {
	c.brokers[name].setDiskFaults(diskFaults{fails: syscall.EIO})
}

// writeTorn does a write and dies in the middle of it: what reached the disk is what a database that syncs its pages
// before its header can leave: some of the pages, or all, and the header that was. (The header fits one sector: it is
// never half there.)
func (l *process) writeTorn(at cluster.Point, silent bool, do func() error) error {
	file := raftFile
	if at == cluster.PointEvents {
		file = eventsFile
	}
	if at == cluster.PointSnapshot {
		return l.writeTornSnapshot(silent, do)
	}
	had, errHad := readLiveFile(filepath.Join(l.dir, file))
	err := do()
	l.kill(silent, func(dir string) {
		has, errHas := readLiveFile(filepath.Join(dir, file))
		if errHad != nil || errHas != nil {
			panic(errors.Join(errHad, errHas))
		}
		l.mu.Lock()
		torn := tornWrite(l.random, had, has)
		l.mu.Unlock()
		if err := os.WriteFile(filepath.Join(dir, file), torn, 0o600); err != nil {
			panic(err)
		}
	})
	return err
}

// writeTornSnapshot leaves a snapshot that was not finished: its file is cut, and its name still says so.
func (l *process) writeTornSnapshot(silent bool, do func() error) error {
	l.kill(silent, func(dir string) {
		unfinished := filepath.Join(dir, "snapshots", "9-99999999-1.tmp")
		if err := errors.Join(os.MkdirAll(unfinished, 0o700),
			os.WriteFile(filepath.Join(unfinished, "state.bin"), []byte(`{"v":1,"ind`), 0o600)); err != nil {
			panic(err)
		}
	})
	return do()
}

// saveUnsynced keeps raft.db as it is before a write that is not synced.
func (l *process) saveUnsynced() {
	data, err := readLiveFile(filepath.Join(l.dir, raftFile))
	if err != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unsynced = append(l.unsynced, data)
	if len(l.unsynced) > lagWrites {
		l.unsynced = l.unsynced[1:]
	}
}

// dropUnsynced takes back what was not synced.
func (l *process) dropUnsynced(dir string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.unsynced) == 0 {
		return
	}
	if err := os.WriteFile(filepath.Join(dir, raftFile), l.unsynced[0], 0o600); err != nil {
		panic(err)
	}
}
