package agent

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/text"
	"pim-ssh/pam/system"
)

// Device is a terminal of this machine by its device number, as in /proc/PID/stat. The package never looks at
// people's own files to find or open a terminal: the number gives the path, and Write checks that the opened file has
// the number.
type Device uint32

const (
	MajorVirtual = 4   // consoles, and from minor 64 on serial lines; PID 1 sees them, the agent's own /dev lacks them
	MajorPseudo  = 136 // Unix98
	firstSerial  = 64
)

// Path returns the device file of the terminal; false for a device that is no known kind of terminal.
func (t Device) Path() (string, bool) {
	minor := int(unix.Minor(uint64(t)))
	switch major := unix.Major(uint64(t)); {
	case major == MajorPseudo:
		return "/dev/pts/" + strconv.Itoa(minor), true
	case major == MajorVirtual && minor >= firstSerial:
		return "/proc/1/root/dev/ttyS" + strconv.Itoa(minor-firstSerial), true
	case major == MajorVirtual && minor > 0:
		return "/proc/1/root/dev/tty" + strconv.Itoa(minor), true
	default:
		return "", false
	}
}

// Write writes a line of its own on the terminal. It does not wait for a terminal that accepts no output now, such as
// one that was stopped with Ctrl-S.
func (t Device) Write(line string) error {
	path, known := t.Path()
	if !known {
		return fmt.Errorf("device %d:%d is no terminal", unix.Major(uint64(t)), unix.Minor(uint64(t)))
	}
	fd, err := unix.Open(path, unix.O_WRONLY|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	defer unix.Close(fd)
	var info unix.Stat_t
	if err := unix.Fstat(fd, &info); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if info.Mode&unix.S_IFMT != unix.S_IFCHR || info.Rdev != uint64(t) {
		return fmt.Errorf("%s is another device", path)
	}
	// sudo sets its terminal to raw mode, so the line needs its own carriage returns
	if _, err := unix.Write(fd, []byte("\r\n"+text.Printable(line)+"\r\n")); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// ProcessesIn returns the processes of cgroups by pid.
func ProcessesIn(cgroups []system.Cgroup) map[int]system.Stat {
	found := map[int]system.Stat{}
	for _, p := range cgroups {
		pids, _ := p.PIDs() // a cgroup that cannot be read gets no line
		for _, pid := range pids {
			if m, err := system.ReadStat(pid); err == nil {
				found[pid] = m
			}
		}
	}
	return found
}

// DevicesOf returns the terminals that people see. It leaves out a terminal whose output appears on another one, as
// that of sudo does.
func DevicesOf(all map[int]system.Stat) []Device {
	shown := map[Device]bool{}
	for _, m := range all {
		outer := Device(all[all[m.Session].Parent].Terminal)
		own := Device(m.Terminal)
		if own != 0 && (outer == 0 || outer == own) {
			shown[own] = true
		}
	}
	return slices.Sorted(maps.Keys(shown))
}

// belongsTo reports whether the terminal's owner runs one of these processes on it, or is the parent of one: sudo's
// terminal belongs to sudo's caller. The device number alone proves little: anybody may mount other terminals, with
// the same numbers as ours, in a namespace of their own.
func (t Device) belongsTo(all map[int]system.Stat) bool {
	path, known := t.Path()
	var info unix.Stat_t
	if !known || unix.Lstat(path, &info) != nil {
		return false
	}
	for pid, m := range all {
		if Device(m.Terminal) != t {
			continue
		}
		for _, p := range []int{pid, m.Parent} {
			if uid, err := system.RealUID(p); err == nil && uid == info.Uid {
				return true
			}
		}
	}
	return false
}

// notice is a line for everybody who works in some cgroups.
type notice struct {
	cgroups []system.Cgroup
	line    string
}

// maxNotices is how many notices may wait to be written.
const maxNotices = 256

// Notifier writes lines on terminals, one after another.
type Notifier struct {
	log     *slog.Logger
	notices chan notice
}

// NewNotifier makes a notifier. Its Run has to run for Notify to write anything.
func NewNotifier(log *slog.Logger) *Notifier { return &Notifier{log, make(chan notice, maxNotices)} }

// Notify queues a line for the terminals of those who work in some cgroups; Run writes it. It never waits for a
// terminal.
func (n *Notifier) Notify(cgroups []system.Cgroup, line string) {
	select {
	case n.notices <- notice{cgroups, line}:
	default:
		n.log.Warn("line not written: too many wait to be written on terminals", "line", line)
	}
}

// Run writes the lines until ctx ends.
func (n *Notifier) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case next := <-n.notices:
			n.Write(next.cgroups, next.line)
		}
	}
}

// Write writes a line on the terminals of those who work in some cgroups.
func (n *Notifier) Write(cgroups []system.Cgroup, line string) {
	all := ProcessesIn(cgroups)
	for _, d := range DevicesOf(all) {
		if !d.belongsTo(all) {
			n.log.Debug("line not written on a terminal of somebody else", "device", uint32(d))
			continue
		}
		if err := d.Write(line); err != nil {
			n.log.Debug("line not written on a terminal", "error", err)
		}
	}
}
