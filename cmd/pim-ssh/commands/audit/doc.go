// Package audit implements the pim-ssh audit commands that list, show, verify, export and archive the audit log, and
// pim-ssh audit keygen.
//
// The commands parse flags and print. They never read the log's files themselves: package auditlog opens the log, and
// broker/auditor/reader reads and verifies it. The subfolders have the commands for recordings, evidence, standing
// privileges and the report.
//
// Read command.go first, then grants.go.
package audit
