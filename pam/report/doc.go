// Package report tells the brokers what happened on this host: sessions, sudo runs, refusals, ended grants, entries by
// break-glass or console, what a grant left behind, and what is privileged without a grant.
//
// Each report is numbered and signed, and stays in the spool until a broker has taken it. A gap in the numbers shows
// brokers that a report is missing. The package never decides about access, and nothing that decides waits for it.
//
// Read reporter.go first. outbox.go signs and saves reports, and batches.go joins routine ones. room.go and shares.go
// say which are dropped when too many wait, send.go in which order they leave, and sums.go what becomes of those past
// the daily budget. sudoruns.go, entries.go and residue.go each watch one source of reports.
package report
