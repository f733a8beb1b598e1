// Package units reads what systemd knows about the units that are not grants': services, sockets and user managers.
//
// It changes nothing. Packages enforce, doctor and sshd call it. The units of grants are package system's.
package units
