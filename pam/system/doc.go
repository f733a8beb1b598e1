// Package system is the agent's interface to the kernel and the C library: processes, cgroups, account lookups and
// running other programs.
//
// It makes no decisions about grants, and does not talk to systemd. pam/expiry creates the units and timers of grants,
// and system/units reads the other units.
//
// The kernel reuses pids, so this package identifies a process by its pid together with its start time. After any
// operation that used only the pid, it checks through a pidfd that the original process is still alive.
//
// Read cgroup.go and peer.go first. tool.go runs other programs, and passwd.go reads accounts.
package system
