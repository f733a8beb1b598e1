package system

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Stat is the part of /proc/PID/stat that the agent uses.
type Stat struct {
	Process
	Name     string // chosen by the process itself
	Parent   int
	Session  int    // the pid of the session leader; see setsid(2)
	Terminal uint32 // device number of the controlling terminal; 0 if none

	IsStopped bool // stopped by a signal
	isExiting bool // also true for a zombie
}

// flagExiting is PF_EXITING among a process's kernel flags. The kernel sets it before the process leaves its cgroup.
const flagExiting = 0x4

// IsRunning reports whether the process still exists, and has not begun to exit.
func (p Process) IsRunning() bool {
	now, err := ReadStat(p.PID)
	return err == nil && now.Process == p && !now.isExiting
}

// Tick is the kernel's unit of start times: USER_HZ is 100 on every Linux that Go runs on.
const Tick = time.Second / 100

// Started returns how long after boot the process started, as measured by the boottime clock.
func (s Stat) Started() time.Duration { return time.Duration(s.Start) * Tick }

// ReadStat reads /proc/PID/stat.
func ReadStat(pid int) (Stat, error) {
	var buffer [BufferSize]byte
	data, err := ReadFile(pid, "stat", &buffer)
	if err != nil {
		return Stat{}, err
	}
	return ParseStat(pid, data)
}

// ParseStat parses /proc/PID/stat. It counts fields from the last ')', because a process chooses its own name, which
// may contain anything.
func ParseStat(pid int, data []byte) (Stat, error) {
	open := bytes.IndexByte(data, '(')
	end := bytes.LastIndexByte(data, ')')
	fields := strings.Fields(string(data[end+1:]))
	const state = 3 // proc(5)'s number for the first field after the name
	if open < 0 || end < open || len(fields) <= 22-state {
		return Stat{}, fmt.Errorf("/proc/%d/stat is truncated", pid)
	}

	s := Stat{PID: pid, Name: string(data[open+1 : end]), IsStopped: fields[0] == "T"}
	var errs [5]error
	s.Parent, errs[0] = strconv.Atoi(fields[4-state])
	s.Session, errs[1] = strconv.Atoi(fields[6-state])
	device, err := strconv.ParseInt(fields[7-state], 10, 64) // the kernel prints the device as a signed number
	s.Terminal = uint32(device)
	errs[2] = err
	s.Start, errs[3] = strconv.ParseUint(fields[22-state], 10, 64)
	flags, err := strconv.ParseUint(fields[9-state], 10, 64)
	s.isExiting = flags&flagExiting != 0
	errs[4] = err

	for _, err := range errs {
		if err != nil {
			return Stat{}, fmt.Errorf("/proc/%d/stat: %w", pid, err)
		}
	}
	return s, nil
}

// ProcessesIn returns the processes in the given cgroups, keyed by pid. It skips cgroups that no longer exist or cannot
// be read.
func ProcessesIn(cgroups ...Cgroup) map[int]Stat {
	found := map[int]Stat{}
	for _, c := range cgroups {
		pids, _ := c.PIDs()
		for _, pid := range pids {
			if stat, err := ReadStat(pid); err == nil {
				found[pid] = stat
			}
		}
	}
	return found
}
