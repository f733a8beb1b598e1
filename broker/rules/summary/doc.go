// Package summary turns an audit log event into one flat row: who did what, to which request, and why. Lists, exports,
// SIEM exports, notifications and the journal build on these rows, which keeps their wording consistent.
//
// A Follower reads events in order, and completes their rows with details from earlier events. Accesses summarises the
// rows of each grant and break-glass session. A Question filters both.
//
// The package does not verify events, so callers must do that first. Event.What and Event.Why contain text from users
// and hosts, which each output format must escape.
//
// Read event.go first.
package summary
