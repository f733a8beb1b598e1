// Package system reads and moves processes of this machine: which process is at the other end of a socket, when a
// process started, and which cgroup it is in.
//
// The kernel reuses pids, so a process is identified by its pid and start time, and after every step that used only
// the pid the package checks the process's pidfd. It never decides anything about grants and imports no other package
// of the project.
//
// Read cgroup.go first, then peer.go and stat.go.
package system
