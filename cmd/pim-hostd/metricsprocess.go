package main

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// started is when this process began.
var started = time.Now()

// addProcess adds the agent's process metrics, such as CPU time and memory, under the same names as on brokers.
// pim-uplink serves the metrics, but is a separate process and cannot collect these. Values that cannot be read are
// left out.
func (s *samples) addProcess() {
	s.add("pim_process_start_time_seconds", "When the process started.", float64(started.UnixMilli())/1000)
	var usage unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &usage) == nil {
		s.add("pim_process_cpu_seconds_total", "Processor time, user and system.",
			time.Duration(usage.Utime.Nano()+usage.Stime.Nano()).Seconds())
	}
	if open, err := os.ReadDir("/proc/self/fd"); err == nil {
		s.add("pim_process_open_fds", "Open file descriptors.", float64(len(open)))
	}
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) == nil {
		s.add("pim_process_max_fds", "The limit of open file descriptors.", float64(limit.Cur))
	}
	if unix.Getrlimit(unix.RLIMIT_AS, &limit) == nil {
		s.add("pim_process_virtual_memory_max_bytes", "The limit of virtual memory.", float64(limit.Cur))
	}

	statm, _ := os.ReadFile("/proc/self/statm")
	if pages := strings.Fields(string(statm)); len(pages) > 1 {
		s.addNumber("pim_process_virtual_memory_bytes", "Virtual memory.", pages[0], os.Getpagesize())
		s.addNumber("pim_process_resident_memory_bytes", "Resident memory.", pages[1], os.Getpagesize())
	}

	// Each table in netstat is a line of names and a line of values. The counters cover the whole network namespace.
	netstat, _ := os.ReadFile("/proc/self/net/netstat")
	_, table, _ := strings.Cut(string(netstat), "\nIpExt:")
	if lines := strings.Split("IpExt:"+table, "\n"); len(lines) > 1 {
		names := strings.Fields(lines[0])
		values := strings.Fields(lines[1])
		in := slices.Index(names, "InOctets")
		out := slices.Index(names, "OutOctets")
		if in >= 0 && out >= 0 && len(names) == len(values) {
			s.addNumber("pim_process_network_receive_bytes_total", "Bytes that this machine received.", values[in], 1)
			s.addNumber("pim_process_network_transmit_bytes_total", "Bytes that this machine sent.", values[out], 1)
		}
	}
}

// addNumber parses a number from /proc and adds it, multiplied by unit.
func (s *samples) addNumber(name, help, number string, unit int) {
	if n, err := strconv.ParseUint(number, 10, 64); err == nil {
		s.add(name, help, float64(n)*float64(unit))
	}
}
