// Package summary turns an event into one flat row: who did what, to which request, and why. Lists, exports, feeds,
// notifications and the journal all show these rows, so they use the same words.
//
// A Follower reads events in order, and gives each row what only earlier events know. Accesses sums up the rows of each
// grant and entry. A Question selects among both.
//
// It verifies nothing. What and Why hold text of people and hosts, which each format must escape.
//
// Read event.go first.
package summary
