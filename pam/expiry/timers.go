package expiry

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	sd "github.com/coreos/go-systemd/v22/dbus"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Two transient timers of systemd end a grant's unit, whether or not the agent lives: pim-g-<stem>-end.timer and a
// moment later pim-g-<stem>-last.timer. Each starts a service that removes the grant's sudo rules and groups and kills
// everything in the unit. There are two so that one is active while the other is made anew.

const (
	// secondDelay is how much later than the first timer the second fires.
	secondDelay statement.Seconds = 2
	// tolerance is how far a stopwatch that is read back may lie behind the one that was asked for: each Open reads
	// the clocks anew.
	tolerance = time.Second
)

// timers are the two that each unit has. The later one is started first.
var timers = []timer{{"-last", secondDelay}, {"-end", 0}}

type timer struct {
	suffix string
	delay  statement.Seconds // how much after the window's end it fires
}

func (t timer) unit(stem broker.Stem) string    { return stem.Principal() + t.suffix + ".timer" }
func (t timer) service(stem broker.Stem) string { return stem.Principal() + t.suffix + ".service" }

// timedWindow is a Window whose end is fixed on CLOCK_MONOTONIC, so that a slow systemd does not move it.
type timedWindow struct {
	Window
	end time.Duration
}

// window is the window with the timer's delay added.
func (t timer) window(w timedWindow) timedWindow {
	w.Until, w.end = w.Until.Add(t.delay), w.end+t.delay.Std()
	return w
}

// startupTime returns the moment of CLOCK_MONOTONIC from which OnStartupSec counts. No other base stays where it is:
// OnActiveSec counts anew at each daemon-reload, and OnBootSec means something else in a container.
func startupTime(c *sd.Conn) (time.Duration, error) {
	variant, err := c.GetManagerProperty("UserspaceTimestampMonotonic")
	if err != nil {
		return 0, fmt.Errorf("cannot ask systemd when it started: %w", err)
	}
	micros, err := strconv.ParseInt(strings.TrimPrefix(variant, "@t "), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("cannot read when systemd started: %w", err)
	}
	return time.Duration(micros) * time.Microsecond, nil
}

// startTimer starts a timer unless one is active that is as it must be.
func (s Systemd) startTimer(ctx context.Context, c *sd.Conn, t timer, w timedWindow) error {
	if s.checkTimer(ctx, c, t, w) == nil {
		return nil
	}
	startup, err := startupTime(c)
	if err != nil {
		return err
	}
	timer, service := t.unit(w.Stem), t.service(w.Stem)
	if state, err := activeState(ctx, c, timer); err != nil {
		return err
	} else if state != "inactive" {
		if err := stop(ctx, c, timer); err != nil {
			return err
		}
	}
	calendar := w.Until.Std().Format("2006-01-02 15:04:05") + " UTC"
	err = start(ctx, c, timer, []sd.Property{
		property("Description", "end of pim-ssh grant "+string(w.Stem.Grant())),
		property("TimersCalendar", []struct{ Base, At string }{{"OnCalendar", calendar}}),
		property("TimersMonotonic", []struct {
			Base  string
			After uint64
		}{{"OnStartupSec", micro((w.end - startup).Truncate(time.Millisecond))}}), // a reload keeps no more digits
		property("AccuracyUSec", micro(100*time.Millisecond)),
		property("RemainAfterElapse", false),
		property("CollectMode", "inactive-or-failed"),
	}, []sd.PropertyCollection{{Name: service, Properties: s.serviceProperties(w.Window)}})
	if err != nil {
		return err
	}
	return s.checkTimer(ctx, c, t, w)
}

// commands are what a timer's service runs, in order: first nothing new may start, then what runs is killed. The second
// kill and the stop (TERM, and KILL after a second, to whatever is left) are for what was forked while the first kill
// walked the tree.
func (s Systemd) commands(w Window) [][]string {
	remove := append([]string{s.Rm, "-f", "--"}, w.RemoveFiles...)
	// kill reaches all processes by default. The option that says so has another name before systemd 252.
	kill := []string{s.Systemctl, "kill", "--signal=SIGKILL", w.Stem.Unit()}
	lines := [][]string{remove, w.RemoveGroups, kill, kill, w.KillMembers, {s.Systemctl, "stop", w.Stem.Unit()}}
	return slices.DeleteFunc(lines, func(line []string) bool { return line == nil })
}

func (s Systemd) serviceProperties(w Window) []sd.Property {
	type exec struct {
		Path          string
		Args          []string
		IgnoreFailure bool // a line that fails does not keep the next from running
	}
	var lines []exec
	for _, l := range s.commands(w) {
		lines = append(lines, exec{l[0], l, true})
	}
	return []sd.Property{
		property("Description", "end of pim-ssh grant "+string(w.Stem.Grant())),
		property("Type", "oneshot"),
		property("ExecStart", lines),
		property("TimeoutStartUSec", micro(20*time.Second)),
		property("CollectMode", "inactive-or-failed"),
	}
}

// checkTimer reads back that the timer waits for the right moment by both clocks and starts the right service.
func (s Systemd) checkTimer(ctx context.Context, c *sd.Conn, t timer, w timedWindow) error {
	timer, service := t.unit(w.Stem), t.service(w.Stem)
	state, err := activeState(ctx, c, timer)
	if err != nil {
		return err
	}
	got, err := c.GetUnitTypePropertiesContext(ctx, timer, "Timer")
	if err != nil {
		return fmt.Errorf("%s: %w", timer, err)
	}
	latest := micro(w.end + tolerance)
	stopwatch, _ := got["NextElapseUSecMonotonic"].(uint64)
	if state != "active" || got["Unit"] != service || got["NextElapseUSecRealtime"] != uint64(w.Until)*1e6 ||
		stopwatch == 0 || stopwatch > latest {
		return fmt.Errorf("the timer %s is not set as requested: it is %s and starts %v at realtime %v and monotonic "+
			"%d; expected %s at %d and by %d",
			timer, state, got["Unit"], got["NextElapseUSecRealtime"], stopwatch, service, uint64(w.Until)*1e6, latest)
	}
	runs, err := c.GetUnitTypePropertiesContext(ctx, service, "Service")
	if err != nil {
		return fmt.Errorf("%s: %w", service, err)
	}
	if lines := execLines(runs["ExecStart"]); !slices.EqualFunc(lines, s.commands(w.Window), slices.Equal) {
		return fmt.Errorf("%s does not run the commands that pim-hostd configured; it runs %q", service, lines)
	}
	return nil
}

// execLines takes the arguments out of D-Bus's a(sasbttttuii). It returns nil if a line's failure is not ignored: our
// lines all ignore theirs.
func execLines(value any) [][]string {
	entries, _ := value.([][]any)
	var lines [][]string
	for _, e := range entries {
		if len(e) < 3 || e[2] != true {
			return nil
		}
		args, _ := e[1].([]string)
		lines = append(lines, args)
	}
	return lines
}
