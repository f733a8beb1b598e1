// Package system is the agent's interface to the kernel and the C library: processes, cgroups, account lookups and
// running other programs.
//
// It makes no decisions about grants and does not talk to systemd: pam/expiry creates the units and timers of grants,
// and system/units reads the other units. The kernel reuses pids, so a process is identified by its pid and start time,
// and its pidfd is checked after every step that used only the pid.
//
// Read cgroup.go and peer.go first. tool.go runs other programs, and passwd.go reads accounts.
package system
