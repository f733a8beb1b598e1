// Package hoststate is what a host says about itself every two seconds: its mode, its version, and its findings.
//
// The host's agent makes a State, brokers hold the newest one in memory, and `pim-ssh host list` shows it. It is
// unsigned and in no record, and no access depends on it.
package hoststate
