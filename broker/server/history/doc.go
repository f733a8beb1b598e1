// Package history holds what a broker derives from its whole audit log: alerts, and an index of events by user, host,
// role and time. The replicated state cannot provide these, because it forgets everything an hour after it ends.
//
// Each broker follows its own log asynchronously, so the history never delays a decision. The history file only speeds
// up the next start, and is rebuilt if it is missing or damaged. When events are archived and dropped, the indexes
// forget them (archived.go). If the file is lost after that, the alert baselines are copied from another broker
// (restart.go).
//
// The alert rules are in package alert, which clients import for its types. They are separate because this package
// links the state machine.
//
// Read history.go first, then run.go.
package history
