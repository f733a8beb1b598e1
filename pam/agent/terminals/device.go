package terminals

import (
	"fmt"
	"strconv"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/pam/system"
)

// device is a terminal's device number, as in /proc/PID/stat. The terminal's path is computed from this number, and
// never taken from a file that a user controls. After opening the path, the write method checks that it is the right
// device.
type device uint32

const (
	majorVirtual = 4   // virtual consoles, and serial lines from minor number 64
	majorPseudo  = 136 // Unix98 pseudo-terminals
	firstSerial  = 64
)

// path returns the device file of the terminal; false for a device that is no known kind of terminal.
func (t device) path() (string, bool) {
	minor := int(unix.Minor(uint64(t)))
	switch major := unix.Major(uint64(t)); {
	case major == majorPseudo:
		return "/dev/pts/" + strconv.Itoa(minor), true
	case major == majorVirtual && minor >= firstSerial:
		return "/proc/1/root/dev/ttyS" + strconv.Itoa(minor-firstSerial), true
	case major == majorVirtual && minor > 0:
		return "/proc/1/root/dev/tty" + strconv.Itoa(minor), true
	default:
		return "", false
	}
}

// write prints a message on the terminal, with line breaks before and after. It never blocks, even if the terminal's
// output was stopped with Ctrl-S.
func (t device) write(line string) error {
	path, known := t.path()
	if !known {
		return fmt.Errorf("device %d:%d is not a terminal", unix.Major(uint64(t)), unix.Minor(uint64(t)))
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
		return fmt.Errorf("%s is not the expected device", path)
	}

	// sudo sets its terminal to raw mode, so the line needs its own carriage returns
	if _, err := unix.Write(fd, []byte("\r\n"+text.Printable(line)+"\r\n")); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// devicesOf returns the terminals of the given processes. It omits nested terminals, such as the pty that sudo creates,
// because their output is relayed to the outer terminal that the user sees.
func devicesOf(all map[int]system.Stat) []device {
	shown := map[device]bool{}
	for _, m := range all {
		outer := device(all[all[m.Session].Parent].Terminal)
		own := device(m.Terminal)
		if own != 0 && (outer == 0 || outer == own) {
			shown[own] = true
		}
	}
	return lists.SortedKeys(shown)
}

// belongsTo reports whether one of the given processes really uses the terminal t.
//
// A matching device number is not enough, because anyone can create a terminal with the same number in their own
// namespace. So the device file must also be owned by the uid of that process or its parent. The parent is accepted for
// commands under sudo, whose terminal is owned by the user who ran sudo.
func (t device) belongsTo(all map[int]system.Stat) bool {
	path, known := t.path()
	var info unix.Stat_t
	if !known || unix.Lstat(path, &info) != nil {
		return false
	}

	for pid, m := range all {
		if device(m.Terminal) != t {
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
