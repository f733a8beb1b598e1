// Package evidence is pim-ssh evidence. An auditor gathers a folder from the brokers (write.go), and anybody verifies
// or plays it (verify.go). Those two commands read no setting, key or state of the person, and ask no broker.
//
// Package broker/audit/evidence has the format and decides what a folder proves.
package evidence
