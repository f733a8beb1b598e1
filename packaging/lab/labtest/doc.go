// Package labtest gives tests real Debian machines, using the program packaging/lab/lab.
//
// It knows nothing of pim-ssh's internals. A test sees only exit codes and output, like a user on the workstation
// "desk" or root on a host. Each call of Up creates a separate lab, which is taken down however the test ends. Only
// tests import this package. Read lab.go first.
package labtest
