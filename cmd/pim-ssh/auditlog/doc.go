// Package auditlog opens the audit log for a command. It has the flags that select events and grants, prints verdicts
// and turns them into exit codes, and runs the archiving that pim-ssh audit archive and the backup job share.
//
// Package broker/auditor/reader reads and verifies the log, and returns each answer with its verdict.
//
// Read open.go first, then verdict.go.
package auditlog
