// Package hoststate defines the status that a host sends every two seconds: its mode, its version and its findings.
//
// The host's agent creates a State, brokers keep the newest one in memory, and `pim-ssh host list` shows it. Only its
// Tally is signed. It is not written to the audit log, and no access decision depends on it. Read hoststate.go first.
package hoststate
