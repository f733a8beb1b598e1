//go:build root && slow

package compat

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/cluster/storage"
)

// compressingRules is the first rules version under which brokers compress their events. Only data written under older
// rules needs a migration.
const compressingRules = 6

// migratedBundles is how many bundles of events the test migrates. It is enough to make the broker rewrite events.db.
const migratedBundles = 5

// step is a point at which strace injects a fault: the first system call of the given kind on the given file, which is
// relative to the broker's data directory.
type step struct{ call, file string }

// migrationSteps are the system calls with which a migration changes the data directory, in order.
var migrationSteps = []step{
	{"mkdirat", "events"},
	{"openat", "events/unfinished"},
	{"write", "events/unfinished"},
	{"fsync", "events/unfinished"},
	{"/^renameat", "events/unfinished"},
	{"fsync", "events"},
	{"/^renameat", "events/001.gz"}, // by now, events.db lists the first bundle as compressed
	{"/^renameat", "events/004.gz"},
	{"openat", "events.db.new"},
	{"pwrite64", "events.db.new"},
	{"fdatasync", "events.db.new"},
	{"ftruncate", "events.db.new"},
	{"fallocate", "events.db.new"},
	{"/^renameat", "events.db.new"},
	{"linkat", "record/tile/entries/000.gz.tmp"},
	{"/^renameat", "record/tile/entries/000.gz.tmp"},
	{"unlinkat", "record/tile/entries/000"},
	{"unlinkat", "record/tile/entries/004"},
}

// migration tests the compression of broker b3's data directory. A release wrote the data, and the rules have just been
// raised to compressingRules.
type migration struct {
	*usedDeployment
	today  build
	disk   string // a copy of the directory from before the migration, for resetDisk
	events []string
}

// TestCompressionMigrationLosesNoDataOnCrashOrFullDisk has each release from before compression write a disk, and this
// build compress it. strace kills the broker at each step, and has writes fail for lack of room; then the disk is
// really full.
func TestCompressionMigrationLosesNoDataOnCrashOrFullDisk(t *testing.T) {
	t.Parallel()
	today := currentBuild(t)
	for _, r := range tested(releases) {
		if r.rules >= compressingRules {
			continue
		}
		t.Run(r.version, func(t *testing.T) {
			t.Parallel()
			m := newMigration(t, r, today)
			for _, at := range migrationSteps {
				m.resetDisk()
				m.serveWithFault(at, "signal=KILL")
				m.awaitKill(at)
				m.wantEvents()
				m.serve(today, "b3")
				m.awaitMigration()
			}
			for _, at := range []step{{"write", "events/unfinished"}, {"pwrite64", "events.db.new"}} {
				m.resetDisk()
				m.serveWithFault(at, "error=ENOSPC:when=1")
				m.awaitMigration()
			}
			m.migrateOnFullDisk()
			for _, name := range brokerNames {
				m.serve(today, name)
			}
			m.awaitAnswer(today, "b3")
			m.verifyAuditLogs(today)
			m.wantSameAuditLog(today, nil)
		})
	}
}

func newMigration(t *testing.T, r release, today build) *migration {
	old := r.build(t)
	m := &migration{today: today, disk: filepath.Join(t.TempDir(), "b3"),
		usedDeployment: &usedDeployment{deployment: newDeployment(t, old), release: r}}
	for _, name := range brokerNames {
		m.awaitAnswer(old, name)
	}
	m.fillAuditLog(migratedBundles)
	m.verifyAuditLogs(old)
	m.upgradeBrokers(today)
	m.brokers["b3"].stop(t)
	m.serveWithFault(migrationSteps[0], "signal=KILL")
	m.awaitAnswer(today, "b3")
	m.users["dave"].mustRun(today, 0, "cluster", "rules", strconv.Itoa(compressingRules), "--yes")
	m.awaitKill(migrationSteps[0])
	m.brokers["b1"].stop(t) // without a majority, b3 logs no new events
	m.brokers["b2"].stop(t)
	must(t, exec.Command("cp", "-a", m.brokers["b3"].dir, m.disk).Run())
	m.events = m.readEvents()
	return m
}

func (m *migration) file(name string) string { return filepath.Join(m.brokers["b3"].dir, name) }

func (m *migration) resetDisk() {
	must(m.t, os.RemoveAll(m.file("")))
	must(m.t, exec.Command("cp", "-a", m.disk, m.file("")).Run())
}

// serveWithFault starts b3 under strace, which injects the fault at the given step. strace exits when the broker does.
func (m *migration) serveWithFault(at step, fault string) {
	b3 := m.brokers["b3"]
	b3.log.reset()
	words := []string{"-D", "-f", "-qq", "-o", os.DevNull, "-P", m.file(at.file), "-e", "trace=" + at.call, "-e",
		"inject=" + at.call + ":" + fault}
	run := m.today.program(context.Background(), "pim-brokerd", "run", "--config", b3.config)
	b3.start(m.t, exec.Command("strace", append(words, run.Args...)...))
}

func (m *migration) awaitKill(at step) {
	m.t.Helper()
	b3 := m.brokers["b3"]
	waitFor(m.t, "b3 is killed at "+at.call+" of "+at.file, func() bool {
		return strings.Contains(read(m.t, "/proc/"+strconv.Itoa(b3.cmd.Process.Pid)+"/status"), "(zombie)")
	})
	_ = b3.cmd.Wait()
	status := b3.cmd.ProcessState.Sys().(syscall.WaitStatus)
	b3.cmd = nil
	if status.Signal() != syscall.SIGKILL {
		m.t.Fatalf("%v: b3 ended by itself", at)
	}
}

// readEvents runs the startup checks on b3's data directory, and returns its events as an export would read them.
func (m *migration) readEvents() (events []string) {
	m.t.Helper()
	must(m.t, storage.Preflight(m.file("")))
	salvaged, err := storage.Salvage(m.file(""))
	must(m.t, err)
	defer salvaged.Close()
	for leaf, err := range salvaged.Events() {
		must(m.t, errors.Join(err, salvaged.RaftError))
		events = append(events, string(leaf))
	}
	return events
}

// wantEvents checks that b3 still has every event, and that the full bundles of its published audit log are unchanged.
func (m *migration) wantEvents() {
	m.t.Helper()
	if events := m.readEvents(); !slices.Equal(events, m.events) {
		m.t.Fatalf("%d events were there before; now there are %d, or others", len(m.events), len(events))
	}
	for n := range uint64(migratedBundles) {
		name := tiles.BundlePath(n, logtree.Width)
		data, err := tiles.FromFS(os.DirFS(m.file("record")))(name)
		if err != nil || string(data) != read(m.t, filepath.Join(m.disk, "record", name)) {
			m.t.Fatalf("%s is not what it was: %v", name, err)
		}
	}
}

// awaitMigration waits until b3 stores each full bundle only once, compressed, and events.db has shrunk. It then kills b3,
// and checks that no event is lost and no temporary file is left.
func (m *migration) awaitMigration() {
	m.t.Helper()
	before, err := os.Stat(filepath.Join(m.disk, storage.EventsFile))
	must(m.t, err)
	waitFor(m.t, "b3's disk is migrated", func() bool {
		for n := range uint64(migratedBundles) {
			name := tiles.BundlePath(n, logtree.Width)
			sealed, _ := os.Stat(m.file("events/" + filepath.Base(name) + tiles.GzipSuffix))
			linked, _ := os.Stat(m.file("record/" + name + tiles.GzipSuffix))
			if _, err := os.Stat(m.file("record/" + name)); err == nil || !os.SameFile(sealed, linked) {
				return false
			}
		}
		after, err := os.Stat(m.file(storage.EventsFile))
		return err == nil && after.Size() < before.Size()/4
	})
	m.brokers["b3"].kill()
	m.wantEvents()
	for _, pattern := range []string{"events/unfinished", "events.db.new", "record/tile/entries/*.tmp"} {
		if left, _ := filepath.Glob(m.file(pattern)); left != nil {
			m.t.Errorf("left behind: %v", left)
		}
	}
}

// migrateOnFullDisk moves b3 to a small file system and fills that up. It frees space in small steps, and checks after
// each failed attempt to migrate that no event is lost. It then starts the broker on a full disk, and checks that the
// migration finishes once space is freed.
func (m *migration) migrateOnFullDisk() {
	b3 := m.brokers["b3"]
	small := brokertest.Partition(m.t, `mount -t tmpfs -o size=48m none "$AT"`)
	config := strings.ReplaceAll(read(m.t, b3.config), b3.dir, small+"/b3")
	b3.dir = small + "/b3"
	write(m.t, b3.config, config)
	m.resetDisk()
	filler := brokertest.Fill(m.t, small)
	refusals := 0
	for ; m.compactAsFarAsPossible() != nil; refusals++ {
		m.wantEvents()
		info, err := os.Stat(filler)
		must(m.t, err)
		must(m.t, os.Truncate(filler, info.Size()-256<<10))
	}
	if refusals < 10 {
		m.t.Errorf("the disk was full only %d times", refusals)
	}
	must(m.t, os.Remove(filler))
	m.resetDisk()
	filler = brokertest.Fill(m.t, small)
	m.serve(m.today, "b3")
	waitFor(m.t, "b3 says that its disk is full", func() bool { return strings.Contains(b3.log.String(), "DISK ALMOST FULL") })
	must(m.t, os.Remove(filler))
	m.awaitMigration()
}

// compactAsFarAsPossible compacts b3's event log as the broker does, and returns the error that stopped it, if any. Any
// error other than a full disk fails the test.
func (m *migration) compactAsFarAsPossible() (err error) {
	log, err := storage.OpenEvents(m.file(""))
	must(m.t, err)
	defer log.Close()
	disk := &storage.FailStop{Dir: m.file(""), Fail: func(err error) { m.t.Error(err) }}
	for err == nil && log.NeedsCompaction() {
		err = disk.Do(storage.EventsDir, log.Compact)
	}
	return err
}
