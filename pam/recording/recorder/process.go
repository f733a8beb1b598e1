package recorder

import (
	"bytes"
	"fmt"
	"os"
)

// process holds fields of /proc/PID/stat.
type process struct {
	state    rune
	session  int
	terminal uint32 // the device number of the controlling terminal, or 0 if there is none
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
