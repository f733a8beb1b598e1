// Package eventcheck checks that an event in the audit log matches the signed message inside it. Brokers add unsigned
// fields to each event, such as the user and the role, and those are what commands display. The package also checks
// that the user who signed a message was allowed to.
//
// It does not prove grants, or check that the key that signed a report belongs to an enrolled host: package hostverify
// does. Read check.go first, then access.go.
package eventcheck
