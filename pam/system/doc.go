// Package system is how the agent acts on its machine: processes, cgroups, accounts and other programs.
//
// It decides nothing about grants. The kernel reuses pids, so a process is identified by its pid and start time, and
// after every step that used only the pid the package checks the process's pidfd.
//
// Read cgroup.go and peer.go first. tool.go runs every other program on a host, and passwd.go reads its accounts.
package system
