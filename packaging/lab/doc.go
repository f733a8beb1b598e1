// Package lab has the tests that need real machines, with sshd, sudo, libpam and systemd. The program `lab` in this
// folder boots those machines from Debian root file systems. Every test in this package needs the build tag "lab", and
// most need another. `make lab-test RUN=Name` runs one; add TAGS=soak, TAGS=platforms or TAGS=browser if its file has
// that tag.
//
// The lab itself is a shell program: read lab, then machine.sh.
//
// Most tests use one of two kinds of lab. A fullLab (fulllab_helpers_test.go) has brokers, hosts and the users'
// workstation, "desk". A hostLab (hostlab_helpers_test.go) starts hosts without a broker: the test signs the messages
// itself and gives them to the hosts. To test installation, start a lab with --bare, which skips installing pim-ssh.
package lab
