// Package history is what a broker derives from its whole event log: alerts, and an index of the events by person,
// host, role and time. The state cannot tell, because it drops what ended an hour ago.
//
// Every broker follows its own log, behind the decisions. Its file only shortens the next start: one that is missing or
// damaged is made again. Once events are archived and dropped, the indexes forget them (archived.go), and what the rules
// remember of them comes from another broker if the file is lost (restart.go).
//
// The rules are in package alert, which clients import for its types. They are apart because this package links the
// state machine.
//
// Read history.go first, then run.go.
package history
