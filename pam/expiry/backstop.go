package expiry

import (
	_ "embed"
	"strconv"

	sd "github.com/coreos/go-systemd/v22/dbus"

	"pim-ssh/broker"
)

// The timers need PID 1, which may hang. So the main process of a grant's unit is a backstop: a script that kills the
// unit's cgroup once the last timer is overdue. It runs as root in the system's bash, which can wait, tell the time and
// kill without starting a process. The unit needs a main process anyway, so the backstop takes no extra pid.
//
// The script reads the expiry time from the last timer's unit file. So it follows every change to the window, even by
// an older agent, and never has to be replaced. While that file is missing, it uses the time that it last read. It also
// adds up its own sleeps, so setting the clock back does not postpone the kill.
//
// It only kills. The sudo rules and groups stay until PID 1 resumes or an agent runs.
//
// The same script is the unit's ExecStop. If the unit is stopped before its end, as at shutdown, it sends SIGTERM to the
// sessions and waits for them, until systemd kills the unit a second later.

// backstopScript is passed on standard input, so it needs no file of ours. systemd 252 would garble it as an argument.
//
//go:embed backstop.sh
var backstopScript []byte

const (
	bash = "/bin/bash"
	// backstopPause is the number of seconds between the backstop script's checks. The script also gives systemd's last
	// timer that many seconds to act, before it kills the unit itself.
	backstopPause = 3
)

// backstopEnvironment makes bash compare times in UTC. Without SHELL, bash would wait for the name service.
var backstopEnvironment = []string{"TZ=UTC0", "LC_ALL=C", "SHELL=" + bash}

// backstopCommand is the command line of a backstop that watches a timer's file and kills these cgroups.
func (s Systemd) backstopCommand(timerFile string, cgroupDirs []string) []string {
	return append([]string{bash, "-s", s.Sleep, strconv.Itoa(backstopPause), timerFile}, cgroupDirs...)
}

// backstopProperties make the backstop the main process of a grant's unit.
func (s Systemd) backstopProperties(stem broker.Stem) []sd.Property {
	var dirs []string
	for _, tree := range s.Hierarchies {
		dirs = append(dirs, string(tree)+controlGroup(stem))
	}
	line := s.backstopCommand(lastTimer.file(stem), dirs)
	return []sd.Property{
		sd.PropExecStart(line, false),
		property("ExecStop", []command{{bash, line, true}}),
		property("Environment", backstopEnvironment),
		property("StandardInput", "data"),
		property("StandardInputData", backstopScript),
		property("OOMScoreAdjust", int32(-900)), // sessions do not inherit this, because they are not the script's children
	}
}
