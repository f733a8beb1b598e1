// Package lab has the tests that need real machines, with sshd, sudo, libpam and systemd. The program `lab` in this
// folder boots those machines from Debian root file systems. The tests have the build tag "lab"; `make lab-test
// RUN=Name` runs one.
//
// The package has tests only, and no program imports it. The lab itself is a shell program: read lab, then machine.sh.
//
// Two kinds of lab are used:
//   - fullLab: brokers, hosts and a desk where people use pim-ssh (fulllab_test.go)
//   - hostLab: hosts without a broker, to which a test gives signed statements of its own deployment (hostlab_test.go)
package lab
