//go:build root

package expiry

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/filewatch"
)

// A stopped PID 1 still has its socket, but accepts nothing. One that has crashed has closed it.
func TestErrorNamesAnUnresponsiveSystemd(t *testing.T) {
	if !withOwnRun(t) {
		return
	}
	if _, err := (Systemd{}).Stems(t.Context()); !errors.Is(err, ErrNoAnswer) {
		t.Errorf("without a socket: %v", err)
	}
	socket, err := net.Listen("unix", "/run/systemd/private")
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, err := (Systemd{}).Stems(ctx); !errors.Is(err, ErrNoAnswer) || strings.Contains(err.Error(), "network") {
		t.Errorf("with a socket that accepts nothing: %v", err)
	}
}

const stem = broker.Stem("abcdefghijklmnopqrstuvwx27")

var (
	window = Window{Stem: stem, Until: 2_000_000_000, Remaining: time.Hour, MaxLife: 8 * time.Hour,
		RemoveFiles: []string{"/rules"}, RemoveGroups: []string{"/leave"}}

	unit, endTimer, endService = stem.Unit(), firstTimer.unit(stem), firstTimer.service(stem)
	lastUnit, lastService      = lastTimer.unit(stem), lastTimer.service(stem)
)

const (
	now       = time.Minute // the current time on the monotonic clock
	startsAll = "start g.service, start g-last.timer, start g-end.timer"
)

// newHost returns a fake systemd and its client. The unit's cgroup is a plain directory.
func newHost(t *testing.T) (f *fakeSystemd, s Systemd, cgroup string) {
	tree := t.TempDir()
	cgroup = tree + controlGroup(stem)
	must(t, os.MkdirAll(cgroup, 0o755))
	must(t, os.WriteFile(cgroup+"/cgroup.procs", nil, 0o644))
	return newFakeSystemd(t), Systemd{Hierarchies: []system.Hierarchy{system.Hierarchy(tree)}, Rm: "/rm",
		Systemctl: "/systemctl", Monotonic: func() time.Duration { return now }}, cgroup
}

func TestActivatingAGrantSetsTheTimersThatEndItsUnit(t *testing.T) {
	if !withOwnRun(t) {
		return
	}
	f, s, dir := newHost(t)
	open := func(w Window, want string) {
		t.Helper()
		cgroup, err := s.Open(t.Context(), w)
		if got := f.takeChanges(); err != nil || got != want || !slices.Equal(cgroup.Dirs, []string{dir}) {
			t.Fatalf("%v, %v, after: %s; want: %s", cgroup, err, got, want)
		}
	}
	open(window, startsAll)
	f.with(func() {
		for timer, delay := range map[string]uint64{endTimer: 0, lastUnit: 2e6} {
			if got := f.units[timer]; got["NextElapseUSecRealtime"] != 2e15+delay ||
				got["NextElapseUSecMonotonic"] != micro(now+time.Hour)+delay {
				t.Errorf("%s: %v", timer, got)
			}
		}
		const want = "[{/rm [/rm -f -- /rules] true} {/leave [/leave] true} " +
			"{/systemctl [/systemctl kill --signal=SIGKILL U] true} {/leave [/leave] false} " +
			"{/rm [/rm -f -- /rules] false} {/systemctl [/systemctl stop U] false}]"
		if got := strings.ReplaceAll(fmt.Sprint(f.units[endService]["ExecStart"]), unit, "U"); got != want {
			t.Errorf("the timer runs %s", got)
		}
		if f.units[endService]["Conflicts"] != nil {
			t.Error("the first timer stops the unit before it has removed the sudo rules")
		}
	})
	open(window, "")
	late := window
	late.Remaining -= tolerance
	open(late, "")

	const replacesTimers = "stop g-last.timer, start g-last.timer, stop g-end.timer, start g-end.timer"
	shorter := window
	shorter.Until = window.Until - 60
	shorter.Remaining = window.Remaining - time.Minute
	open(shorter, replacesTimers)

	f.with(func() { delete(f.units, unit); f.units[endService]["ActiveState"] = "activating" })
	open(shorter, "stop g-last.timer, stop g-end.service, start g.service, start g-last.timer, stop g-end.timer, "+
		"start g-end.timer")
	f.with(func() { f.units[unit]["ActiveState"] = "failed" })
	open(shorter, "stop g-last.timer, reset g.service, start g.service, start g-last.timer")
	f.with(func() { f.units[unit]["ActiveState"] = "deactivating" })
	open(shorter, "start g.service") // its timers must still end it if that fails
}

func TestActivatingAGrantFailsIfItsUnitMightNotEndOnTime(t *testing.T) {
	if !withOwnRun(t) {
		return
	}
	edited := func(edit func(*command)) []command {
		commands := Systemd{Rm: "/rm", Systemctl: "/systemctl"}.commands(window)
		edit(&commands[0])
		return commands
	}
	for _, c := range []struct {
		unit, property string
		value          any
	}{
		{unit, "ActiveState", "failed"},
		{unit, "KillMode", "process"},
		{unit, "TimeoutStopUSec", micro(time.Hour)},
		{unit, "Delegate", false},
		{unit, "SendSIGKILL", false},
		{unit, "ControlGroup", "/elsewhere"},
		{endTimer, "ActiveState", "inactive"},
		{endTimer, "Unit", "other.service"},
		{endTimer, "NextElapseUSecRealtime", uint64(2e15 + 1e6)},
		{endTimer, "NextElapseUSecMonotonic", uint64(0)},
		{endTimer, "NextElapseUSecMonotonic", micro(now+time.Hour+tolerance) + 1},
		{endService, "ExecStart", edited(func(c *command) { c.Args = []string{"/true"} })},
		{endService, "ExecStart", edited(func(c *command) { c.IgnoreFailure = false })},
		{endService, "ExecStart", []struct{ Path string }{{"/rm"}}},
		{lastService, "Conflicts", []string{"other.service"}},
	} {
		t.Run(c.property, func(t *testing.T) {
			f, s, _ := newHost(t)
			f.with(func() { f.dropIns = map[string]properties{c.unit: {c.property: c.value}} })
			if _, err := s.Open(t.Context(), window); err == nil || !strings.Contains(err.Error(), c.unit) {
				t.Errorf("%s with %v: %v", c.unit, c.value, err)
			}
		})
	}
	for name, spoil := range map[string]func(*fakeSystemd){
		`ended with "failed"`:       func(f *fakeSystemd) { f.results = map[string]string{"start " + unit: "failed"} },
		"read when systemd started": func(f *fakeSystemd) { f.manager = "long ago" },
	} {
		t.Run(name, func(t *testing.T) {
			f, s, _ := newHost(t)
			f.with(func() { spoil(f) })
			if _, err := s.Open(t.Context(), window); !strings.Contains(fmt.Sprint(err), name) {
				t.Error(err)
			}
		})
	}
}

func TestFailedCallsToSystemdAreReported(t *testing.T) {
	if !withOwnRun(t) {
		return
	}
	f, s, _ := newHost(t)
	open := func() error { _, err := s.Open(t.Context(), window); return err }
	for name, c := range map[string]struct {
		before, do func() error
		harmless   int // calls that only ask whether a timer can be kept
	}{
		"Open":  {func() error { return nil }, open, 4},
		"Close": {open, func() error { return s.Close(t.Context(), stem) }, 0},
		"Stems": {open, func() error { _, err := s.Stems(t.Context()); return err }, 0},
	} {
		for n, reached := 1, true; reached; n++ {
			f.with(func() {
				f.units = map[string]properties{}
				f.failCall = 0
			})
			must(t, c.before())
			f.with(func() {
				f.calls = 0
				f.failCall = n
			})
			err := c.do()
			f.with(func() { reached = f.calls >= n })
			if reached && err == nil {
				c.harmless--
			}
			if c.harmless < 0 || (err != nil && (!strings.Contains(err.Error(), injected) || errors.Is(err,
				ErrNoAnswer))) {
				t.Fatalf("%s, when call %d fails: %v", name, n, err)
			}
		}
	}
}

func TestEndingAGrantKillsItsUnitBeforeStoppingItsTimers(t *testing.T) {
	if !withOwnRun(t) {
		return
	}
	const stopsTimers = "stop g-last.timer, stop g-end.timer"
	moved := func(f *fakeSystemd, dir string) string {
		f.units[unit]["ControlGroup"] = controlGroup(stem) + "-moved"
		must(t, os.Rename(dir, dir+"-moved"))
		return dir + "-moved"
	}
	for name, c := range map[string]struct {
		state, stopError             string
		isMoved, isStuck, cannotKill bool
		want, wantError              string
	}{
		"a unit that runs":     {state: "active", want: "stop g.service, " + stopsTimers},
		"one that has stopped": {state: "inactive", want: stopsTimers},
		"one that has failed":  {state: "failed", want: stopsTimers},
		"one that is just gone": {state: "active", stopError: "org.freedesktop.systemd1.NoSuchUnit",
			want: stopsTimers},
		"one in another slice":      {state: "inactive", isMoved: true, want: stopsTimers},
		"systemd refuses":           {state: "active", stopError: injected, wantError: injected},
		"the kill fails":            {state: "active", cannotKill: true, wantError: "cgroup.kill"},
		"it fails in another slice": {state: "active", isMoved: true, cannotKill: true, wantError: "cgroup.kill"},
		"the stop fails":            {state: "active", isStuck: true, want: "stop g.service", wantError: `"timeout"`},
	} {
		t.Run(name, func(t *testing.T) {
			f, s, dir := newHost(t)
			_, err := s.Open(t.Context(), window)
			must(t, err)
			f.takeChanges()
			f.with(func() {
				f.units[unit]["ActiveState"] = c.state
				f.units[unit]["ControlGroup"] = ""
				f.errors = map[string]string{"stop " + unit: c.stopError}
				if c.isMoved {
					dir = moved(f, dir)
				}
				if c.isStuck {
					f.results = map[string]string{"stop " + unit: "timeout"}
				}
			})
			if _, found := s.Cgroup(stem); found == c.isMoved {
				t.Errorf("its cgroup is found: %v", found)
			}
			if c.cannotKill {
				must(t, os.Mkdir(dir+"/cgroup.kill", 0o755))
				if KillAll(t.Context(), map[string]system.Cgroup{"": {Dirs: []string{dir}}}) == nil {
					t.Error("KillAll succeeds")
				}
			}
			err = s.Close(t.Context(), stem)
			_, notKilled := os.Stat(dir + "/cgroup.kill")
			if got := f.takeChanges(); got != c.want || notKilled != nil || (err == nil) != (c.wantError == "") ||
				!strings.Contains(fmt.Sprint(err), c.wantError) {
				t.Errorf("%v, after: %s; %v", err, got, notKilled)
			}
		})
	}
}

func TestCancelledWaitForSystemdJobReturnsError(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := waitForJob(ctx, unit, nil); !errors.Is(err, errUnfinished) || !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestEveryGrantThatHasASystemdUnitOrTimerIsListed(t *testing.T) {
	if !withOwnRun(t) {
		return
	}
	f, s, _ := newHost(t)
	other := "b" + stem[1:]
	gone := "c" + stem[1:]
	f.with(func() {
		f.units = map[string]properties{unit: nil, endTimer: nil, lastTimer.unit(other): nil, "pim-g-x.service": nil,
			gone.Unit(): {"LoadState": "not-found"}}
	})
	if got, err := s.Stems(t.Context()); err != nil || !slices.Equal(got, []broker.Stem{stem, other}) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestGrantTaskLimitIsOneThirdOfMachineLimit(t *testing.T) {
	defer func(files []string) { taskLimitFiles = files }(taskLimitFiles)
	for limits, want := range map[string]uint64{"900 max 300 600": 100, "900 2": 300, "900 3": 1} {
		taskLimitFiles = []string{"/nonexistent"}
		for _, limit := range strings.Fields(limits) {
			taskLimitFiles = append(taskLimitFiles, t.TempDir()+"/limit")
			must(t, os.WriteFile(taskLimitFiles[len(taskLimitFiles)-1], []byte(limit+"\n"), 0o644))
		}
		if got := maxTasks(); got != want {
			t.Errorf("%s: %d, want %d", limits, got, want)
		}
	}
}

func TestStoppedUnitsAreNoticedWithoutAskingSystemd(t *testing.T) {
	if !withOwnRun(t) {
		return
	}
	_, s, cgroup := newHost(t)
	must(t, os.Mkdir(transientDir, 0o755))
	files := []string{firstTimer.file(stem), lastTimer.file(stem), cgroup + "/cgroup.procs"}
	for _, gone := range files {
		for _, file := range files {
			must(t, os.WriteFile(file, nil, 0o644))
		}
		before := s.IsIntact(stem)
		must(t, os.Remove(gone))
		if !before || s.IsIntact(stem) {
			t.Errorf("%s makes no difference", gone)
		}
	}
	s.Watch = &filewatch.Watch{}
	s.MayHaveChanged() // a new watch reports a change twice
	s.MayHaveChanged()
	before := s.MayHaveChanged()
	must(t, os.Remove(files[0]))
	if before || !s.MayHaveChanged() {
		t.Errorf("want a change only after the removal; before it: %v", before)
	}
}
