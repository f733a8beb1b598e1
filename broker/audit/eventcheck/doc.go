// Package eventcheck answers whether an event of the audit log matches what its user signed. Brokers write the fields
// beside a signed message, and readers show those fields. Searches, reports and evidence folders all use this package,
// so that they give one verdict.
//
// It does not prove grants or verify the signatures of hosts: package hostverify does. Read check.go first, then
// access.go.
package eventcheck
