// Package effect does what follows from committed events. Sweep records that grants and requests have ended, and
// Record publishes the events as a log that nobody can change unnoticed.
//
// Nothing here ends a grant: certificates and hosts end windows by themselves. Without Sweep, only the events about the
// end would be missing. A fault in this package blocks and changes no decision.
//
// cmd/pim-brokerd runs it. It uses the cluster through the interfaces Cluster and Log. Read sweep.go first, then
// record.go.
package effect
