// Package audit implements the pim-ssh audit commands that read, verify, export and archive the audit log.
// They read the brokers' audit logs or a copy of one, check every signature, replay every decision and
// show what happened. Verified checkpoints are saved, so that a later audit detects a log that has been changed since.
//
// Nothing that a broker returns is used unverified. broker/audit checks trees and checkpoints, and broker/audit/verifylog
// replays the decisions.
//
// The package imports cmd/pim-ssh/hosts for the ids of break-glass sessions. Read auditlog.go first, then verify.go.
package audit
