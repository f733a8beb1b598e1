// Package hoststate defines the status that a connected host sends at intervals of about two seconds: whether it is
// enforcing, its software version, and the problems ("findings") that it has detected.
//
// The host's agent creates a State, brokers keep the newest State in memory, and `pim-ssh host list` shows it. Brokers
// do not consult a State's content when they decide on a request. But they remove a pool host that stops sending States
// for longer than its pool allows. A State is unsigned and stays out of the audit log, apart from its Tally field, which
// brokers copy there when the host is removed. Read hoststate.go first.
package hoststate
