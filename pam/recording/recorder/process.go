package recorder

import (
	"bytes"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// process is what the kernel says of one.
type process struct {
	state    rune
	session  int
	terminal uint32 // the device number of its controlling terminal; 0: none
}

func readProcess(pid int) (p process, err error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return p, err
	}
	var parent, group int
	var terminal int32
	afterName := stat[bytes.LastIndexByte(stat, ')')+1:]
	_, err = fmt.Sscanf(string(afterName), " %c %d %d %d %d", &p.state, &parent, &group, &p.session, &terminal)
	p.terminal = uint32(terminal)
	return p, err
}

// signalSession signals the processes of a session, and reports whether it reached any. A shell's jobs are in its
// session, but not in its process group.
func signalSession(leader int, signal unix.Signal) (reached bool) {
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if p, err := readProcess(pid); err == nil && p.session == leader && p.state != 'Z' {
			reached = unix.Kill(pid, signal) == nil || reached
		}
	}
	return reached
}
