// Package eventcheck checks that an event in the audit log matches the signed message inside it. Brokers add unsigned
// fields to each event, such as the user and the role, and those are what commands display. Searches, reports and
// evidence folders all use this package, so that their verdicts agree.
//
// It does not prove grants or verify the signatures of hosts: package hostverify does. Read check.go first, then
// access.go.
package eventcheck
