package expiry

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	sd "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"
	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/filewatch"
)

// Window holds the parameters for a grant's systemd unit and expiry timers.
type Window struct {
	Stem         broker.Stem
	Until        statement.Time // the expiry time, for the timers' wall-clock trigger
	Remaining    time.Duration  // the time until expiry, for the timers' monotonic trigger; must be positive
	MaxLife      time.Duration  // the longest that the grant could last with extensions
	RemoveFiles  []string       // absolute paths of the files to remove when the timers fire
	RemoveGroups []string       // the command that removes the grant's group memberships, or nil
	// KillMembers is the command that kills processes that still have the grant's Unix groups after the unit has ended.
	// It may be nil.
	KillMembers []string
}

// Systemd runs each grant's processes in a transient systemd unit, pim-g-<stem>.service. Two timers kill the unit when
// the grant expires (timers.go). If systemd hangs, the unit's own main process does so (backstop.go). So once Open has
// returned, the grant ends on time even if no pim-ssh process is running.
//
// Every call opens a new connection to /run/systemd/private, so that it works without dbus-daemon and after a
// daemon-reexec.
type Systemd struct {
	Hierarchies []system.Hierarchy
	Monotonic   func() time.Duration // reads CLOCK_MONOTONIC, the clock that systemd's monotonic timers use
	Watch       *filewatch.Watch     // detects stopped units for MayHaveChanged; may be nil

	Sleep, Systemctl, Rm string // the absolute paths of these programs
}

// timeout limits the total duration of one operation on systemd.
const timeout = 5 * time.Second

// ErrNoAnswer means that PID 1 did not accept a connection, or did not finish a call in time.
var ErrNoAnswer = errors.New("systemd (PID 1) is not responding")

// withSystemd connects to PID 1 and calls do, within the time limit.
func withSystemd(ctx context.Context, do func(context.Context, *sd.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := sd.NewSystemdConnectionContext(ctx)
	if err == nil {
		defer c.Close()
		err = do(ctx, c)
	} else if ctx.Err() == nil {
		return fmt.Errorf("%w: %w", ErrNoAnswer, err)
	}

	// On a timeout the D-Bus library only reports a closed connection, so return a clearer error.
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) && !errors.Is(err, errUnfinished) {
		return fmt.Errorf("%w: no answer within %v, so it is stopped, hung or overloaded", ErrNoAnswer, timeout)
	}
	return err
}

func property(name string, value any) sd.Property {
	return sd.Property{Name: name, Value: dbus.MakeVariant(value)}
}

func micro(d time.Duration) uint64 { return uint64(d.Microseconds()) }

// Open starts the grant's unit and timers. It keeps a unit that is already active, but replaces a timer whose settings
// are wrong. It reads all their settings back from systemd, and returns the unit's cgroup only if they are correct.
//
// One timeout covers the whole call, because the agent cannot end other grants while it waits. After a timeout, the
// next call does only the remaining steps.
func (s Systemd) Open(ctx context.Context, w Window) (cgroup system.Cgroup, err error) {
	timed := timedWindow{w, s.Monotonic() + w.Remaining}
	err = withSystemd(ctx, func(ctx context.Context, c *sd.Conn) error {
		if err := s.startUnit(ctx, c, w); err != nil {
			return err
		}
		for _, t := range timers {
			if err := s.startTimer(ctx, c, t, t.window(timed)); err != nil {
				return err
			}
		}
		cgroup, err = s.checkUnit(ctx, c, w)
		return err
	})
	return cgroup, err
}

// startUnit starts the grant's unit. If the unit is already active, it leaves it unchanged, even if an older version of
// the agent started it with different settings.
func (s Systemd) startUnit(ctx context.Context, c *sd.Conn, w Window) error {
	state, err := activeState(ctx, c, w.Stem.Unit())
	if err != nil || state == "active" {
		return err
	}

	// The grant may have had an earlier unit, whose timers and cleanup services must be stopped first. A cleanup
	// service that is still retrying would kill the new unit. Also, the "-last" timer's service names the old unit in
	// Conflicts=, which keeps systemd from freeing that name for the new unit.
	if state == "inactive" || state == "failed" {
		err := stopIfActive(ctx, c, lastTimer.unit(w.Stem), lastTimer.service(w.Stem), firstTimer.service(w.Stem))
		if err != nil {
			return err
		}
	}
	if state == "failed" {
		_ = c.ResetFailedUnitContext(ctx, w.Stem.Unit()) // Free the unit's name. If that fails, starting the unit reports the problem.
	}

	return start(ctx, c, w.Stem.Unit(), append(s.backstopProperties(w.Stem),
		property("Description", "pim-ssh grant "+string(w.Stem.Grant())),
		property("Type", "exec"),
		// Delegate the unit's cgroup to us, like Delegate=yes, but with no resource controllers. Enabling controllers
		// here would turn on resource accounting for all other services too.
		property("DelegateControllers", []string{}),
		property("KillMode", "control-group"),
		// Use SIGKILL rather than SIGTERM. systemd keeps sending the signal until it finds no new process, so processes
		// that ignore SIGTERM and keep forking could keep PID 1 busy indefinitely.
		property("KillSignal", int32(unix.SIGKILL)),
		property("TimeoutStopUSec", micro(time.Second)),
		// RuntimeMaxUSec cannot be changed once the unit runs, so set it to the longest that extensions could make the
		// grant last.
		property("RuntimeMaxUSec", micro(w.MaxLife+secondDelay.Std())),
		property("OOMPolicy", "continue"), // an OOM kill must not end the other sessions
		property("IgnoreOnIsolate", true),
		property("TasksMax", maxTasks()),
		property("CollectMode", "inactive-or-failed"),
	), nil)
}

// checkUnit verifies that the unit is active and that stopping it kills all of its processes within a second. It
// returns the unit's cgroup.
func (s Systemd) checkUnit(ctx context.Context, c *sd.Conn, w Window) (system.Cgroup, error) {
	unit := w.Stem.Unit()
	state, err := activeState(ctx, c, unit)
	if err != nil {
		return system.Cgroup{}, err
	}
	got, err := c.GetUnitTypePropertiesContext(ctx, unit, "Service")
	if err != nil {
		return system.Cgroup{}, fmt.Errorf("%s: %w", unit, err)
	}

	if state != "active" || got["KillMode"] != "control-group" || got["TimeoutStopUSec"] != micro(time.Second) ||
		got["Delegate"] != true || got["SendSIGKILL"] != true {
		return system.Cgroup{}, fmt.Errorf("%s does not have the settings that pim-hostd started it with (%s, "+
			"KillMode %v, TimeoutStopUSec %v, Delegate %v, SendSIGKILL %v); check for a drop-in: systemctl cat %[1]s",
			unit, state, got["KillMode"], got["TimeoutStopUSec"], got["Delegate"], got["SendSIGKILL"])
	}

	group, _ := got["ControlGroup"].(string)
	cgroup, err := system.FindCgroup(s.Hierarchies, group)
	if err != nil {
		return system.Cgroup{}, fmt.Errorf("%s: %w", unit, err)
	}
	return cgroup, nil
}

func controlGroup(stem broker.Stem) string { return "/system.slice/" + stem.Unit() }

// Cgroup finds the cgroup of a grant's unit, without asking systemd.
func (s Systemd) Cgroup(stem broker.Stem) (system.Cgroup, bool) {
	cgroup, err := system.FindCgroup(s.Hierarchies, controlGroup(stem))
	return cgroup, err == nil
}

// MayHaveChanged reports whether a unit or timer may have stopped since the last call.
func (s Systemd) MayHaveChanged() bool {
	if !s.Watch.Changed() {
		return false
	}
	s.Watch.Add(transientDir, "/run/systemd/units") // /run/systemd/units has a link for each running service
	return true
}

// IsIntact reports whether a grant still has its unit and both timers, without asking systemd.
func (s Systemd) IsIntact(stem broker.Stem) bool {
	for _, t := range timers {
		if _, err := os.Lstat(t.file(stem)); err != nil {
			return false
		}
	}
	_, exists := s.Cgroup(stem)
	return exists
}

// Close kills everything in the grant's unit and then stops its timers. A unit that does not exist is no error.
func (s Systemd) Close(ctx context.Context, stem broker.Stem) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	// Kill through the cgroup first, because PID 1 may be busy for seconds with a daemon-reload, or not answer at all.
	if cgroup, exists := s.Cgroup(stem); exists {
		if err := cgroup.Kill(ctx); err != nil {
			return err
		}
	}
	return withSystemd(ctx, func(ctx context.Context, c *sd.Conn) error {
		if err := s.killUnit(ctx, c, stem.Unit()); err != nil {
			return fmt.Errorf("%s: %w", stem.Unit(), err)
		}
		return stopIfActive(ctx, c, lastTimer.unit(stem), firstTimer.unit(stem))
	})
}

func (s Systemd) killUnit(ctx context.Context, c *sd.Conn, unit string) error {
	state, err := activeState(ctx, c, unit)
	if err != nil {
		return err
	}
	got, err := c.GetUnitTypePropertiesContext(ctx, unit, "Service")
	if err != nil {
		return err
	}

	group, _ := got["ControlGroup"].(string)
	if cgroup, err := system.FindCgroup(s.Hierarchies, group); group != "" && err == nil {
		if err := cgroup.Kill(ctx); err != nil {
			return err
		}
	}

	if state == "inactive" || state == "failed" {
		return nil
	}
	return stop(ctx, c, unit)
}

// Stems lists the grants that have a unit or an active timer, sorted.
func (s Systemd) Stems(ctx context.Context) ([]broker.Stem, error) {
	var units []sd.UnitStatus
	err := withSystemd(ctx, func(ctx context.Context, c *sd.Conn) (err error) {
		units, err = c.ListUnitsByPatternsContext(ctx, nil, []string{"pim-g-*"})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("cannot list the units of grants: %w", err)
	}

	var stems []broker.Stem
	for _, u := range units {
		name := strings.TrimSuffix(u.Name, ".timer")
		for _, t := range timers {
			name = strings.TrimSuffix(name, t.suffix)
		}
		stem, err := broker.ParsePrincipal(strings.TrimSuffix(name, ".service"))
		if err == nil && u.LoadState != "not-found" {
			stems = append(stems, stem)
		}
	}

	return lists.SortedSet(stems), nil
}

// activeState returns a unit's ActiveState; "inactive" when it does not exist.
func activeState(ctx context.Context, c *sd.Conn, unit string) (string, error) {
	p, err := c.GetUnitPropertyContext(ctx, unit, "ActiveState")
	if err != nil {
		return "", fmt.Errorf("%s: %w", unit, err)
	}
	state, _ := p.Value.Value().(string)
	return state, nil
}

func start(ctx context.Context, c *sd.Conn, unit string, properties []sd.Property, aux []sd.PropertyCollection) error {
	done := make(chan string, 1)
	if aux == nil {
		aux = []sd.PropertyCollection{}
	}
	if _, err := c.StartTransientUnitAux(ctx, unit, "replace", properties, aux, done); err != nil {
		return fmt.Errorf("%s: %w", unit, err)
	}
	return waitForJob(ctx, unit, done)
}

// stopIfActive stops those of the units that are not inactive, in order.
func stopIfActive(ctx context.Context, c *sd.Conn, units ...string) error {
	for _, unit := range units {
		state, err := activeState(ctx, c, unit)
		if err == nil && state != "inactive" {
			err = stop(ctx, c, unit)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func stop(ctx context.Context, c *sd.Conn, unit string) error {
	done := make(chan string, 1)
	if _, err := c.StopUnitContext(ctx, unit, "replace", done); err != nil {
		var gone dbus.Error
		if errors.As(err, &gone) && gone.Name == "org.freedesktop.systemd1.NoSuchUnit" {
			return nil
		}
		return fmt.Errorf("%s: %w", unit, err)
	}
	return waitForJob(ctx, unit, done)
}

// errUnfinished means that systemd accepted a job, which then took too long.
var errUnfinished = errors.New("systemd did not finish its job")

func waitForJob(ctx context.Context, unit string, done <-chan string) error {
	select {
	case result := <-done:
		if result != "done" {
			return fmt.Errorf("systemd's job for %s ended with %q; see: systemctl status %[1]s", unit, result)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w for %s: %w; see: systemctl list-jobs", errUnfinished, unit, ctx.Err())
	}
}

// KillAll kills every process in the cgroups. It gives up after twice Grace, so that an unkillable process does not
// hold up the end of other grants.
func KillAll(ctx context.Context, cgroups map[string]system.Cgroup) error {
	ctx, cancel := context.WithTimeout(ctx, 2*Grace)
	defer cancel()
	var errs []error
	for _, cgroup := range cgroups {
		errs = append(errs, cgroup.Kill(ctx))
	}
	return errors.Join(errs...)
}
