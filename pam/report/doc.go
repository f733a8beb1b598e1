// Package report sends the brokers what happened on this host: sessions, refusals, ended grants and findings.
//
// Each report is numbered and signed, and stays in the spool until a broker has taken it. When too many wait, the
// package drops reports that are not about an end first (room.go). A gap in the numbers shows brokers that a report
// is missing. Ends, entries, asks and findings overtake the others (send.go). The package never decides about access,
// and nothing that decides waits for it.
//
// Read reporter.go first, then send.go, room.go and sudoruns.go.
package report
