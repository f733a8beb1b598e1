// Package sshd finds the SSH servers on this machine and reads their settings, without connecting to them.
//
// Only sshd knows which setting applies to a login, so settings.go runs `sshd -T`. That answers for a single
// connection, so config.go reads the configuration files and connections.go works out which connections are worth
// checking. servers.go finds the servers. Those four files are all that pam/doctor/sshdcheck needs; the others help to
// explain why a login fails. The package does not decide whether a setting is a problem.
package sshd
