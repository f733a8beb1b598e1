// Package lab has the tests that need real machines, with sshd, sudo, libpam and systemd. The program `lab` in this
// folder boots those machines from Debian root file systems. The tests have the build tag "lab"; `make lab-test
// RUN=Name` runs one.
//
// The package has tests only, and no program imports it. The lab itself is a shell program: read lab, then machine.sh.
//
// There are two kinds of lab. A fullLab (fulllab_test.go) has brokers, hosts and the users' workstation, "desk". A
// hostLab (hostlab_test.go) has hosts but no broker: the test signs the messages itself and gives them to the hosts.
package lab
