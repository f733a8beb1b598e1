package expiry

import (
	_ "embed"
	"strconv"

	sd "github.com/coreos/go-systemd/v22/dbus"

	"pim-ssh/broker"
)

// A grant's expiry timers do not fire if systemd (PID 1) hangs. So the main process of the grant's unit is a watchdog
// script, called the backstop. It kills everything in the unit's cgroup once the second timer is overdue. It runs as
// root in the system's bash, which can sleep, read the time and kill without starting another process. The unit needs a
// main process anyway, so the script costs no extra pid.
//
// The script reads the expiry time from the second timer's unit file. So it notices when the grant is extended or
// shortened, even by an older version of the agent, and never has to be restarted. While that file is missing, it uses
// the time that it last read. It also adds up how long it has slept, so setting the clock back does not postpone the
// kill.
//
// The script only kills processes. The grant's sudo rules and groups stay until systemd recovers or an agent removes
// them.
//
// The same script is the unit's ExecStop. If the unit is stopped before the grant expires, as at shutdown, the script
// sends SIGTERM to the sessions and waits for them to exit. systemd kills whatever is left a second later.

// backstopScript is passed on standard input, so it needs no file of ours. systemd 252 would garble it as an argument.
//
//go:embed backstop.sh
var backstopScript []byte

const (
	bash = "/bin/bash"
	// backstopPause is how often backstop.sh checks the time, in seconds. It is also how long the script waits after
	// the second expiry timer is due, before it kills the unit itself.
	backstopPause = 3
)

// backstopEnvironment is the environment of backstop.sh. TZ makes it compare times in UTC. SHELL is set because bash
// would otherwise look it up at startup, and so wait for the name service.
var backstopEnvironment = []string{"TZ=UTC0", "LC_ALL=C", "SHELL=" + bash}

// backstopCommand returns the command line for backstop.sh. The script reads the expiry time from timerFile, and kills
// the processes in cgroupDirs if systemd fails to.
func (s Systemd) backstopCommand(timerFile string, cgroupDirs []string) []string {
	return append([]string{bash, "-s", s.Sleep, strconv.Itoa(backstopPause), timerFile}, cgroupDirs...)
}

// backstopProperties returns the systemd properties that run backstop.sh as the main process of a grant's unit.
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
		// Protects the script from the OOM killer; sessions are not its children, so they do not inherit this.
		property("OOMScoreAdjust", int32(-900)),
	}
}
