//go:build root

package report

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/hosttest/mounttest"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/filewatch"
)

// diskHost is an enrolled testHost whose state directory and /run are on small file systems. Its restart simulates a crash.
type diskHost struct {
	*testHost
	disk, run mounttest.Disk
	isRemoved bool
	reused    int // how many reports the brokers refused because their number was already used
}

func (h *diskHost) IsRemoved() bool { return h.isRemoved }

func newDiskHost(t *testing.T) *diskHost {
	h := &diskHost{testHost: &testHost{t: t, deployment: brokertest.New(t, nil), rules: feature.BreakglassReports},
		disk: mounttest.NewDisk(t, 4), run: mounttest.NewDisk(t, 12)}
	h.enrol()
	h.restart = func() {
		files := h.openAgentDir()
		enrolment, err := files.LoadEnrolment()
		h.must(err)
		h.Reporter, err = New(Config{Host: h, Identity: enrolment.Identity, AgentDir: files, Log: slog.New(slog.DiscardHandler),
			RunDir: h.run.Dir, BootID: "boot", BreakglassFiles: BreakglassFiles{Dir: h.disk.Dir + "/entries", Spare: h.run.Dir + "/entries"},
			Clock: clock.Clock{Wall: time.Now, After: time.After, Boot: func() time.Duration { return time.Hour + h.later }}})
		h.must(err)
	}
	h.restart()
	return h
}

func (h *diskHost) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *diskHost) openAgentDir() *storage.AgentDir {
	files, err := storage.NewAgentDir(h.disk.Dir+"/host", slog.New(slog.DiscardHandler), time.Now)
	h.must(err)
	return files
}

// enrol enrols the host with a new identity, for which the brokers have no reports yet.
func (h *diskHost) enrol() {
	files := h.openAgentDir()
	if h.isRemoved {
		h.must(files.Put(nil, storage.RemovalFile))
	}
	_, err := files.Enrol(h.deployment.HostToken("db1", map[string]string{"tier": "db"}), hosttest.MachineID, statement.Ed25519,
		rand.Reader)
	h.must(errors.Join(err, files.PutTime(storage.EnrolledFile, 1)))
	h.isRemoved = false
	h.taken = nil
	h.missed = 0
}

// reboot empties /run, and starts a new agent.
func (h *diskHost) reboot() {
	names, err := filepath.Glob(h.run.Dir + "/*")
	for _, name := range names {
		err = errors.Join(err, os.RemoveAll(name))
	}
	h.must(err)
	h.restart()
}

// sendEverything sends all reports. Like the follower, it saves the acknowledgements of reports about break-glass sessions.
func (h *diskHost) sendEverything() {
	h.t.Helper()
	h.must(h.sendAll(h.t.Context(), func(_ context.Context, p statement.Proof) error {
		var r statement.Report
		h.must(statement.DecodeStrict(p.Payload, &r))
		if len(h.taken) > 0 && r.Sequence <= h.taken[len(h.taken)-1].Sequence && p.Hash() != h.last {
			h.reused++
			return broker.Refusef(broker.Conflict, "", "the number is taken")
		}
		if err := h.take(p); err != nil || !r.What.Entry() {
			return err
		}
		return h.agentDir.PutSubmitted(storage.LogPosition{Index: uint64(h.files)}, p)
	}))
}

// want sends all reports, and checks how many the brokers have and whether their numbers have a gap.
func (h *diskHost) want(reports int, hasGap bool) {
	h.t.Helper()
	h.sendEverything()
	if got := len(h.firstTaken()); got != reports || (h.missed > 0) != hasGap || h.reused > 0 || h.count != 0 {
		h.t.Errorf("brokers have %d reports and miss %d, want %d and a gap: %v; %d numbers were used twice, %d reports wait",
			got, h.missed, reports, hasGap, h.reused, h.count)
	}
}

// onBadDisks runs a test twice. Calling fail fills the disk in one run, and makes it read-only in the other.
func onBadDisks(t *testing.T, test func(t *testing.T, h *diskHost, fail func())) {
	if !mounttest.InNamespace(t) {
		return
	}
	for name, fail := range map[string]func(mounttest.Disk){"full": mounttest.Disk.Fill, "read-only": mounttest.Disk.MakeReadOnly} {
		t.Run(name, func(t *testing.T) {
			h := newDiskHost(t)
			test(t, h, func() { fail(h.disk) })
		})
	}
}

func TestReportsAreSentDespiteFailingDiskAndAgentRestart(t *testing.T) {
	onBadDisks(t, func(t *testing.T, h *diskHost, fail func()) {
		h.add(statement.SessionOpened, 15)
		fail()
		h.add(statement.SessionClosed, 15)
		h.add(statement.GrantEnded, 1)
		h.send(1, true) // the end overtakes, and its answer is lost
		h.restart()
		h.send(20, false)
		h.Close()
		h.restart()
		h.add(statement.SessionOpened, 1)
		h.want(32, false)
		if err := h.checkEnds(); err != nil || !h.taken[1].IsEndAhead() {
			t.Errorf("%v: sent %q", err, h.sessions())
		}
	})
}

func TestReportsAreSentWhenDiskAndRunDirectoryAreBothFull(t *testing.T) {
	onBadDisks(t, func(_ *testing.T, h *diskHost, fail func()) {
		fail()
		h.run.Fill()
		h.add(statement.SessionOpened, 3)
		h.want(3, false)
		h.add(statement.SessionOpened, 1)
		h.restart()
		h.add(statement.SessionOpened, 1)
		h.want(4, true)
	})
}

func TestSudoCommandsOverDailyLimitAreSummarizedOnFailingDisk(t *testing.T) {
	onBadDisks(t, func(t *testing.T, h *diskHost, fail func()) {
		h.hasBudget = true
		h.refuse = refuseOverBudget
		fail()
		h.queueRuns(someGrant, 1, "/usr/bin/id")
		h.Flush()
		h.add(statement.GrantEnded, 1)
		h.want(2, false)
		if !slices.Equal(h.summedRuns(), []int{1, 0}) {
			t.Errorf("sent %+v", h.taken)
		}
	})
}

func TestReportsLostInRebootLeaveSequenceGap(t *testing.T) {
	onBadDisks(t, func(_ *testing.T, h *diskHost, fail func()) {
		fail()
		h.add(statement.SessionOpened, 3)
		h.want(3, false)
		h.add(statement.SessionOpened, 2)
		h.Close()
		h.disk.Repair()
		h.reboot()
		h.add(statement.GrantEnded, 1)
		h.want(4, true)
	})
}

func TestReportsAreSavedOnceTheDiskIsRepaired(t *testing.T) {
	onBadDisks(t, func(_ *testing.T, h *diskHost, fail func()) {
		h.add(statement.SessionOpened, 2)
		fail()
		h.want(2, false)
		fail()
		h.add(statement.SessionOpened, 2)
		h.disk.Repair()
		h.Close()
		h.reboot()
		h.add(statement.GrantEnded, 1)
		h.want(5, false)
	})
}

func TestOnlyShutdownThatMayLoseReportsLeavesSequenceGap(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	queue := func(h *diskHost) { h.Put(newReport(statement.SessionOpened, 9)) }
	for name, c := range map[string]struct {
		stop    func(*diskHost)
		reports int
		hasGap  bool
	}{
		"a reboot":                  {func(h *diskHost) { queue(h); h.Close(); h.reboot() }, 3, false},
		"a kill":                    {func(h *diskHost) { queue(h); h.Flush(); h.restart() }, 3, false},
		"a kill before the save":    {func(h *diskHost) { queue(h); h.restart() }, 3, false},
		"a kill while /run is full": {func(h *diskHost) { queue(h); h.run.Fill(); queue(h); h.restart() }, 2, true},
		"a power cut":               {func(h *diskHost) { queue(h); h.reboot() }, 2, true},
		"a damaged file of numbers": {func(h *diskHost) { h.must(h.agentDir.Put([]byte("x"), "sequence")); h.restart() }, 2, true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newDiskHost(t)
			h.add(statement.SessionOpened, 1)
			c.stop(h)
			h.Flush() // as the next agent does when it starts
			h.add(statement.GrantEnded, 1)
			h.want(c.reports, c.hasGap)
		})
	}
}

// Nothing on the disk shows that such a boot took place. The host learns of it from the brokers.
func TestReportsGetThroughAfterABootOnAReadOnlyDisk(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	h := newDiskHost(t)
	h.Close()
	h.disk.MakeReadOnly()
	h.reboot()
	h.add(statement.SessionOpened, 3)
	h.want(3, false)
	h.disk.Repair()
	h.reboot()
	h.add(statement.SessionOpened, 2)
	h.sendEverything()
	if len(h.taken) != 5 || !slices.IsSorted(h.sessions()) || h.missed == 0 || h.reused != 1 {
		t.Errorf("sent %q, %d missing, %d refused", h.sessions(), h.missed, h.reused)
	}
}

func TestReportsLostInReenrolmentLeaveSequenceGap(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	for name, c := range map[string]struct {
		before func(*diskHost)
		hasGap bool
	}{
		"none waits":      {func(*diskHost) {}, false},
		"one on the disk": {func(h *diskHost) { h.add(statement.SessionOpened, 1) }, true},
		"one in /run":     {func(h *diskHost) { h.disk.Fill(); h.add(statement.SessionOpened, 1); h.disk.Repair() }, true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newDiskHost(t)
			c.before(h)
			h.isRemoved = true
			h.enrol()
			h.Close() // the old agent still runs
			h.restart()
			h.add(statement.SessionOpened, 1)
			h.want(1, c.hasGap)
		})
	}
}

func TestGrantIsStillScannedForChangesAfterRestartOnFailingDisk(t *testing.T) {
	onBadDisks(t, func(t *testing.T, h *diskHost, fail func()) {
		fail()
		stem := broker.GrantID(someGrant).Stem()
		h.leftovers.baselines[stem] = &baseline{Person: "alice"}
		h.leftovers.dirty[stem] = true
		h.leftovers.saveBaselines()
		h.restart()
		if !slices.Equal(h.leftovers.watchedGrants(), []broker.Stem{stem}) {
			t.Errorf("watched: %v", h.leftovers.watchedGrants())
		}
	})
}

// sudoOnSmallDisk returns a host on which alice may run sudo, and whose state directory a test can fill.
func sudoOnSmallDisk(t *testing.T) (*reportingHost, mounttest.Disk, broker.Stem) {
	m := hosttest.NewMachine(t, brokertest.New(t, nil))
	disk := mounttest.NewDisk(t, 4)
	if err := os.CopyFS(disk.Dir+"/host", os.DirFS(m.Dir+"/host")); err != nil {
		t.Fatal(err)
	}
	m.Dir = disk.Dir
	stem := m.StoreGrant(m.Deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
	m.WriteFile(m.Dir+"/sudoers", "", 0o440)
	return startReporter(m, Config{}), disk, stem
}

func TestSudoCommandIsReportedAtOnceIfAFullDiskKeepsSudoFromLoggingIt(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	a, disk, stem := sudoOnSmallDisk(t)
	disk.Fill()
	a.SessionOpened(system.Session{N: 1, Stem: stem, Service: "sudo", Caller: "alice", Account: "root", Opened: brokertest.Now(),
		Asked: a.Clock.Wall().UnixNano(), Cmdline: "sudo\x00id\x00"})
	a.Flush()
	a.sudoRuns.poll()
	a.Flush()
	if got := waitingReports(t, a); !a.agent.SudoLogsRuns() || !slices.Equal(got, []string{"1 opened s-1", "2 ran s-1"}) {
		t.Errorf("reported %q; sudo logs: %v", got, a.agent.SudoLogsRuns())
	}
}

// sudo's line takes the last free space, so the agent cannot move it out of the log until there is space again.
func TestASudoRunOnAFullDiskIsReportedOnce(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	for name, c := range map[string]struct {
		typed, logged string
		after         int // milliseconds between the session and the line
		want          []string
	}{
		"a command":                 {"/a", "/a", 0, nil},
		"a shell":                   {"-i", "/bin/bash", 0, nil},
		"the line of another":       {"/a", "/b", 0, []string{"3 ran"}},
		"the same command, later":   {"/a", "/a", 60_000, []string{"3 ran"}},
		"the same command, earlier": {"/a", "/a", -2000, []string{"3 ran"}},
	} {
		t.Run(name, func(t *testing.T) {
			a, disk, stem := sudoOnSmallDisk(t)
			now := a.Clock.Wall()
			a.WriteFile(a.sudoRuns.file.Path, sudoLogEntry(now, c.after, c.after+6, "accept", "root", c.logged), 0o600)
			disk.Fill()
			a.SessionOpened(system.Session{N: 1, Stem: stem, Service: "sudo", Caller: "alice", Account: "root",
				Opened: statement.TimeOf(now), Asked: now.UnixNano(), Connected: true, Cmdline: "sudo\x00" + c.typed + "\x00"})
			a.Flush()
			a.sudoRuns.poll()
			disk.Repair()
			a.sudoRuns.poll()
			a.Clock.Pass(maxWait)
			a.sudoRuns.poll()
			a.Flush()
			if got := waitingReports(t, a); !slices.Equal(got, append([]string{"1 opened s-1", "2 ran s-1"}, c.want...)) {
				t.Errorf("reported %q", got)
			}
		})
	}
}

// enter writes the file of a finished break-glass session on the console, as enter.sh does.
func (h *diskHost) enter(dir string, number int, at statement.Time) {
	h.must(errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(dir+"/last", fmt.Appendln(nil, number), 0o600),
		os.WriteFile(fmt.Sprint(dir, "/", number), fmt.Appendf(nil, "at: %d\nservice: login\naccount: root\ntty: tty1\n", int64(at)), 0o600)))
}

// poll runs the watcher of break-glass sessions once.
func (h *diskHost) poll() {
	ctx, stop := context.WithCancel(h.t.Context())
	defer stop()
	h.breakglass.Clock.After = func(time.Duration) <-chan time.Time { stop(); return nil }
	h.breakglass.run(ctx)
}

// wantBreakglassReports polls and sends until nothing is left to do, and checks which reports of break-glass sessions
// the brokers have.
func (h *diskHost) wantBreakglassReports(want ...string) {
	h.t.Helper()
	for range 3 {
		h.poll()
		h.sendEverything()
	}
	var got []string
	for _, r := range h.taken {
		got = append(got, fmt.Sprint(r.What, " ", r.Session, " ", r.Account))
	}
	if !slices.Equal(got, want) {
		h.t.Errorf("brokers have %q, want %q", got, want)
	}
}

func TestNewBreakGlassSessionIsReportedEvenWhileTheAgentIsIdle(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	h := newDiskHost(t)
	h.breakglass.BreakglassWatch = new(filewatch.Watch)
	files := h.breakglass.BreakglassFiles
	steps := []struct {
		do      func()
		reports int
	}{
		{func() {}, 0},
		{func() { h.enter(files.Dir, 1, 1000) }, 2},
		{func() { h.enter(files.Spare, 2, 2000) }, 4},
		{func() { h.rules = 0; h.enter(files.Dir, 3, 3000) }, 4},
		{func() { h.rules = feature.BreakglassReports }, 6}, // no file changes
	}
	const pollsPerStep = 6 // enough to become idle again
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	polls := 0
	h.breakglass.Clock.After = func(time.Duration) <-chan time.Time {
		h.sendEverything()
		polls++
		if polls%pollsPerStep == 0 {
			if len(h.taken) != steps[0].reports {
				t.Errorf("after %d polls brokers have %d reports, want %d", polls, len(h.taken), steps[0].reports)
			}
			steps = steps[1:]
			if len(steps) == 0 {
				stop()
				return nil
			}
			steps[0].do()
		}
		return time.After(0)
	}
	h.breakglass.run(ctx)
}

func TestBreakglassSessionIsReportedOnceOnFailingDisk(t *testing.T) {
	onBadDisks(t, func(_ *testing.T, h *diskHost, fail func()) {
		h.poll()
		fail()
		h.enter(h.breakglass.BreakglassFiles.Spare, 1, 1000)
		h.poll()
		h.restart()
		h.wantBreakglassReports("entered e-1 root", "left e-1 root")
		h.restart()
		h.wantBreakglassReports("entered e-1 root", "left e-1 root")
		h.disk.Repair()
		h.poll()
		h.Close()
		h.reboot()
		h.wantBreakglassReports("entered e-1 root", "left e-1 root")
	})
}

func TestBreakglassSessionIsReportedIfItsNumberIsReusedAfterReboot(t *testing.T) {
	onBadDisks(t, func(_ *testing.T, h *diskHost, fail func()) {
		h.poll()
		fail()
		h.enter(h.breakglass.BreakglassFiles.Spare, 1, 1000)
		h.wantBreakglassReports("entered e-1 root", "left e-1 root")
		h.disk.Repair()
		h.Close()
		h.reboot()
		h.enter(h.breakglass.BreakglassFiles.Dir, 1, 2000)
		h.wantBreakglassReports("entered e-1 root", "left e-1 root", "entered e-1 root", "left e-1 root")
	})
}

func TestBreakglassSessionIsResentUntilBrokerAcknowledgesIt(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	enter := func(h *diskHost) { h.enter(h.breakglass.BreakglassFiles.Dir, 2, 2000); h.poll() }
	enrol := func(h *diskHost) { h.isRemoved = true; h.enrol(); h.restart() }
	for name, lose := range map[string]func(*diskHost){
		"the host was removed before": func(h *diskHost) { h.isRemoved = true; enter(h); enrol(h) },
		"the host was removed later":  func(h *diskHost) { enter(h); enrol(h) },
		"0.3.0 ran on the removed host": func(h *diskHost) {
			h.isRemoved = true
			h.enter(h.breakglass.BreakglassFiles.Dir, 2, 2000)
			h.must(h.agentDir.Put([]byte(`{"last":2,"open":[]}`), storage.BreakglassFile))
			h.poll()
			enrol(h)
		},
		"a reboot lost the reports": func(h *diskHost) {
			h.enter(h.breakglass.BreakglassFiles.Dir, 2, 2000)
			h.disk.Fill()
			h.poll()
			h.disk.Repair()
			h.reboot()
		},
		"a broker refused them": func(h *diskHost) {
			enter(h)
			h.refuse = func(statement.Report) error { return broker.Refusef(broker.Denied, "", "no") }
			h.sendEverything()
			h.refuse = nil
			h.later = repeatPause
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newDiskHost(t)
			h.enter(h.breakglass.BreakglassFiles.Dir, 1, 1000)
			h.wantBreakglassReports("entered e-1 root", "left e-1 root")
			h.taken = nil
			lose(h)
			h.wantBreakglassReports("entered e-2 root", "left e-2 root")
		})
	}
}

// On a full disk, enter.sh leaves an empty file beside the one in /run.
func TestBreakglassSessionOnFullDiskIsStillReportedAfterReboot(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	h := newDiskHost(t)
	h.poll()
	h.disk.Fill()
	h.enter(h.breakglass.BreakglassFiles.Spare, 1, 1000)
	h.must(os.WriteFile(h.breakglass.BreakglassFiles.Dir+"/1", nil, 0o600))
	if start, _ := h.breakglass.startReport(1); start.Account != "root" {
		t.Errorf("before the reboot: %+v", start)
	}
	h.reboot()
	h.wantBreakglassReports("entered e-1 ")
}

func TestSteadyReportsDoNotStarveOtherDiskWrites(t *testing.T) {
	h := newReportingHost(t)
	files := h.outbox.agentDir
	if err := errors.Join(os.Mkdir(files.Path("file"), 0o700), files.Put(nil, "file"), os.Remove(files.Path("file"))); err != nil {
		t.Fatal(err)
	}
	if files.IsSaved("file") {
		t.Fatal("the write did not fail")
	}

	report := newReport(statement.SessionOpened, 1)
	h.Put(report)
	ctx, stop := context.WithCancel(t.Context())
	var saving sync.WaitGroup
	saving.Go(func() { h.saveBatches(ctx) })
	defer saving.Wait()
	defer stop()
	wait.For(t, "the file to be saved", func() bool {
		h.Put(report)
		return files.IsSaved("file")
	})
}
